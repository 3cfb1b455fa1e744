package lines

import (
	"fmt"
	"os"
)

// Seen is what an admin client has found out about the cluster and a topic.
type Seen struct {
	IsListed bool
	Brokers  int
	Policy   string
}

// Policy is the setting that an admin client reports.
const Policy = "cleanup.policy"

// Admin runs the command admin. It reports whether the program was started with it.
func Admin(look func(Job) (Seen, error)) bool {
	args := os.Args[1:]
	if len(args) != 3 || args[0] != "admin" {
		return false
	}
	seen, err := look(Job{Bootstrap: args[1], Topic: args[2]})
	exitOn(err)
	fmt.Printf("listed %t\nbrokers %d\npolicy %s\n", seen.IsListed, seen.Brokers, seen.Policy)
	return true
}
