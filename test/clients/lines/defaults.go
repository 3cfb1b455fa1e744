package lines

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Send sends one record, and calls done with the library's answer. It doesn't wait for that.
type Send func(key, value string, done func(error))

// Defaults runs the commands that leave a library's settings alone. It reports whether the
// program was started with one of them. open returns a new producer. group reads a topic for ever.
func Defaults(open func(Job) (Send, error), group func(Job) error) bool {
	args := os.Args[1:]
	if len(args) != 3 {
		return false
	}
	j := Job{Bootstrap: args[1], Topic: args[2]}
	switch args[0] {
	case "defaults":
		send, err := open(j)
		exitOn(err)
		exitOn(sendEach(send))
	case "group":
		go func() { exitOn(group(j)) }()
		io.Copy(io.Discard, os.Stdin)
	default:
		return false
	}
	return true
}

// IdleTime returns the time in IDLE_MS, or 0 if that is not set.
func IdleTime() time.Duration {
	ms, _ := strconv.Atoi(os.Getenv("IDLE_MS"))
	return time.Duration(ms) * time.Millisecond
}

func sendEach(send Send) error {
	var unanswered sync.WaitGroup
	in := bufio.NewScanner(os.Stdin)
	for in.Scan() {
		name, value, _ := strings.Cut(in.Text(), " ")
		key, _, _ := strings.Cut(name, "#")
		unanswered.Add(1)
		send(key, value, func(err error) {
			defer unanswered.Done()
			if err != nil {
				fmt.Printf("error %s %q\n", name, err)
				return
			}
			fmt.Println("ack", name)
		})
	}
	unanswered.Wait()
	return in.Err()
}

func exitOn(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
