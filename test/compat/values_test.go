package compat

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// This file gives odd values and files to the readers of a release, and to this tree's.

// question and answer are those of testdata/reader/main.go.
type question struct {
	Setting string   `json:",omitempty"`
	Environ []string `json:",omitempty"`
	Users   string   `json:",omitempty"`
}

type answer struct {
	Refused bool
	Means   string
	Said    string
}

// ask builds the reader inside a tree, and returns its answers.
func (of tree) ask(t *testing.T, questions []question) (answers []answer) {
	t.Helper()
	dir := t.TempDir()
	source, code := dir+"/main.go", string(read(t, "testdata", "reader/main.go"))
	_, err := os.Stat(filepath.Join(of.dir, "internal/credentials"))
	if err != nil { // it has moved since 0.4.0
		code = strings.Replace(code, "internal/credentials", "internal/config/credentials", 1)
	}
	must(t, os.WriteFile(source, []byte(code), 0o600))
	overlay := fmt.Sprintf(`{"Replace": {%q: %q}}`, filepath.Join(of.dir, "cmd/reader/main.go"), source)
	must(t, os.WriteFile(dir+"/overlay.json", []byte(overlay), 0o600))
	_, err = output(of.dir, nil, "go", "build", "-buildvcs=false", "-ldflags=-w", "-overlay", dir+"/overlay.json", "-o", dir+"/reader", "./cmd/reader")
	must(t, err)
	text, err := json.Marshal(questions)
	must(t, err)
	text, err = output(dir, text, dir+"/reader")
	must(t, err)
	must(t, json.Unmarshal(text, &answers))
	return answers
}

// oddValues are tried for every setting.
var oddValues = strings.Split(`on|off|none|no|0|1|+5|010|0100|2000|65536|+65536|100 MiB|0300MiB|1GiB|1.000s|1.5h|+1h|1h0m|90m|1µs|.5s|1.h|1ns|`+
	`a|a b|a,b|a;b|a, b|-|a,-|#a|a#b|a #b|a # b|# a|#|[a]|a=b|a=b,c=d|a=b # c|a=b;c=d|a=|a==|a=[b]|a@b|a:b@c|a\b|$a|$ConnectionString|ä|a'b|token=a|`+
	`/s|/s # 1|/s #1|/s/$(POD)|/s/${X}|$X/s|~you/s|~you|/s~|./s|/s/|"a"|'a'| a|a |~/s|$HOME/s|file:/s|`+
	`a:1|a:01|a:+1|a:1,b:2|a:1 , b:2|A_b.:1|[a]:1|[::1]:1|[::1]:1,[::2]:1|[fe80::1%e]:1|::1|0:1|127.0.0.1:0|localhost:20000|:20000|1.2.3.4|tcp:1|`+
	`memory|redis://a:1|rediss://a:1/2|redis://a:1/|redis://a:1,b:2|redis://a:1, b:2|redis://a:1?|redis://a:1?cluster=on|redis://a:1?cluster=off|redis://a:1?cluster|`+
	`redis://a:1?cluster=maybe|redis://a:1?cluster=true|redis://a:1/2?cluster=true|redis://a:1/2?cluster=off|redis://a:1?master=|redis://a:1?master=key|redis://a:1?master=a%20b|`+
	`redis://a:1/1?master=m&cluster=on|redis://key:1?master=m|redis://a:1,b:2?cluster=off|https://a/t|https://a/t?key=1#f|http://localhost/t|get --token=a|get 'a' # b|`+
	`CreateTopics|createtopics, DeleteTopics|a key enforce|a content observe;|a header:#id enforce|a header:id= enforce|a header:a+b enforce|a header:a,b enforce|`+
	`a header:"id" enforce|a header:Id observe; b key enforce|a header:a:b enforce|a header:ä enforce|a header:* enforce|a header:a+ enforce|a header:$(H) enforce|`+
	`- key enforce|a.* key enforce|** key enforce|a*b key enforce; a* key observe|a* key enforce; *a key observe|enforce key enforce|none key observe|;`, "|")

// misread matches what a release took for something that nobody meant. Its reading is corrected.
var misread = regexp.MustCompile(`=(".*"|'.*'| .*|.* )$` + // what an env file leaves around a value
	`|=(~/|\$HOME/|file:)` +
	`|^IDEMPOTENCY_STORE=[^/]*//[^/]*\?cluster=true` +
	`|^UPSTREAM_SASL_(AWS_REGION|KERBEROS_REALM|KERBEROS_SERVICE)=(.* )?#( |$)` + // these names have no #
	`|^UPSTREAM_SASL_SCOPES=(\[|- |.*["']|(.* )?#( |$))` +
	`|^UPSTREAM_SASL_TOKEN_FILE=.*(\$|~you|#( |$))`) // no file has that name

// needs returns what must be set beside a setting.
func needs(name string) []string {
	login := func(mechanism string, more ...string) (all []string) {
		for _, one := range append(more, "MECHANISM="+mechanism) {
			all = append(all, "UPSTREAM_SASL_"+one)
		}
		return all
	}
	switch part := strings.TrimPrefix(name, "UPSTREAM_SASL_"); {
	case strings.HasPrefix(name, "UPSTREAM_TLS_"):
		return []string{"UPSTREAM_TLS=on"}
	case strings.HasPrefix(name, "IDEMPOTENCY_STORE_"):
		return []string{"IDEMPOTENCY_STORE=rediss://a:1"}
	case part == name:
		return nil
	case part == "TOKEN_FILE", part == "TOKEN_COMMAND":
		return login("OAUTHBEARER")
	case part == "AWS_REGION":
		return login("AWS_MSK_IAM")
	case strings.HasPrefix(part, "KERBEROS_"):
		return login("GSSAPI", "USER=u", "PASSWORD=p", "KERBEROS_REALM=R")
	case part == "USER", part == "PASSWORD", part == "MECHANISM":
		return login("PLAIN", "USER=u", "PASSWORD=p")
	}
	return login("OAUTHBEARER", "TOKEN_URL=https://a", "CLIENT_ID=i", "CLIENT_SECRET=s")
}

// A value that a release takes means the same today.
func TestValuesKeepTheirMeaning(t *testing.T) {
	t.Parallel()
	for _, revision := range sinceKeys {
		t.Run(revision, func(t *testing.T) { compareValues(t, released(t, revision)) })
	}
}

func compareValues(t *testing.T, release tree) {
	var questions []question
	for _, tag := range tagsIn(t, release, "internal/config") {
		name := tag.Get("env")
		if name == "" {
			continue
		}
		for _, value := range oddValues {
			base := []string{"UPSTREAM_BROKERS=a:1", "IDEMPOTENCY_WINDOW=1h", "ADVERTISED_HOST=a"}
			questions = append(questions, question{Setting: name, Environ: slices.Concat(base, needs(name), []string{name + "=" + value})})
		}
	}
	var taken []question
	var before []answer
	for i, was := range release.ask(t, questions) {
		if !was.Refused {
			taken, before = append(taken, questions[i]), append(before, was)
		}
	}
	if len(taken) < 1000 {
		t.Fatalf("the release takes only %d values", len(taken))
	}
	for i, is := range current(t).ask(t, taken) {
		given := taken[i].Environ[len(taken[i].Environ)-1]
		if (is.Refused || is.Means != before[i].Means) && !misread.MatchString(given) {
			t.Errorf("%s meant %s, and now: %+v", given, before[i].Means, is)
		}
	}
}

// No line that a release takes stops Oncegate, and its account still works. A line that was never
// meant as an account has none.
func TestUsersKeepTheirAccounts(t *testing.T) {
	t.Parallel()
	accounts := []string{
		";a:pw", "//a:pw", "!a:pw", "%a:pw", `"a":pw`, "'a:pw", "<a>:pw", "--a:pw", "-a:pw", "*:pw", "/*a:pw", "rem:pw", "team #1:pw", "a b:pw", `D\a:pw`, "a@b:pw",
		"a:#", "a:# x", "a: # x", "a:pw # x", "a: pw", "a:pw ", `a:"pw"`, "a:p:w", "a:p\rw", "a:$pw", "a:{pw}", "a:p\xe4",
	}
	others := []string{
		"  #a:pw", "; a:pw", "// a:pw", "-- a:pw", "REM a:pw", "/* a:pw */", "- a: pw", "a: ", `a:""`, " :pw", " alice:other",
		"a: $apr1$x", "a:$$2y$$10$$x", "a:SCRAM-SHA-256=salt=x", "a: SCRAM-SHA-256=[x]",
	}
	var questions []question
	for _, line := range slices.Concat(accounts, others) {
		questions = append(questions, question{Users: fmt.Sprintf("%x", line+"\nalice:pw\n")})
	}
	before := released(t, firstWithKeys).ask(t, questions)
	for i, is := range current(t).ask(t, questions) {
		line, want := slices.Concat(accounts, others)[i], fmt.Sprint([]bool{i < len(accounts), true})
		if before[i].Means != "[true true]" {
			t.Errorf("%q is no account in the release: %+v", line, before[i])
		}
		if is.Means != want || i > len(accounts) && !strings.Contains(is.Said, "line 1") {
			t.Errorf("%q: %+v, want the logins %s", line, is, want)
		}
	}
}
