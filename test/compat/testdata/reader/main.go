// Reader says how a tree reads settings and files of users. It is built inside each tree, so it
// uses only what the newest release has.
package main

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"reflect"
	"strings"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/credentials"
)

type question struct {
	Setting string
	Environ []string
	Users   string // a file, in hex
}

type answer struct {
	Refused bool
	Means   string
	Said    string
}

func main() {
	var questions []question
	must(json.NewDecoder(os.Stdin).Decode(&questions))
	answers := make([]answer, len(questions))
	for i, q := range questions {
		if q.Setting != "" {
			answers[i] = setting(q.Setting, q.Environ)
		} else {
			answers[i] = users(q.Users)
		}
	}
	must(json.NewEncoder(os.Stdout).Encode(answers))
}

// setting returns the value of one setting.
func setting(name string, environ []string) answer {
	c, warnings, err := config.Load(environ)
	a := answer{Refused: err != nil, Said: fmt.Sprint(warnings, err)}
	for v, i := reflect.ValueOf(c), 0; i < v.NumField(); i++ {
		if v.Type().Field(i).Tag.Get("env") == name {
			value := v.Field(i).Interface()
			if rules, ok := value.(config.KeyRules); ok {
				value = rules.String()
			}
			if on, isSwitch := map[string]bool{"on": true, "off": false}[fmt.Sprint(value)]; isSwitch && name == "RAISE_ACKS" {
				value = on // it has a third value now
			}
			text, err := json.Marshal(value)
			must(err)
			a.Means = string(text)
		}
	}
	return a
}

// users says for each line whether its exact name and password can log in.
func users(inHex string) answer {
	text, err := hex.DecodeString(inHex)
	must(err)
	must(os.WriteFile("users", text, 0o600))
	core, logged := observer.New(zap.WarnLevel)
	file, err := credentials.Open("LISTEN_SASL_FILE", "users", zap.New(core))
	if err != nil {
		return answer{Refused: true, Said: err.Error()}
	}
	var works []bool
	for _, line := range strings.Split(strings.TrimSuffix(string(text), "\n"), "\n") {
		name, password, _ := strings.Cut(line, ":")
		_, _, err := file.Users().Start(credentials.Plain, name).Step([]byte("\x00" + name + "\x00" + password))
		works = append(works, err == nil)
	}
	a := answer{Means: fmt.Sprint(works)}
	for _, entry := range logged.All() {
		a.Said += fmt.Sprint(entry.ContextMap())
	}
	return a
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
