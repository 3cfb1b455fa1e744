package credentials

import (
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/xdg-go/scram"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"
	"golang.org/x/crypto/bcrypt"

	"github.com/oncegate/oncegate/test/kit/tier"
)

const password = "correct:horse staple" // colons and spaces belong to it

// inKafkasForm returns a SCRAM secret in the form that kafka-configs prints.
func inKafkasForm(t *testing.T, mechanism, user, password string) string {
	t.Helper()
	c, err := hashes[mechanism].NewClient(user, password, "")
	if err != nil {
		t.Fatal(err)
	}
	stored, err := c.GetStoredCredentialsWithError(scram.KeyFactors{Salt: "salt and pepper", Iters: 8192})
	if err != nil {
		t.Fatal(err)
	}
	b64 := base64.StdEncoding.EncodeToString
	return fmt.Sprintf("%s=[salt=%s,stored_key=%s,server_key=%s,iterations=8192]", mechanism, b64([]byte(stored.Salt)), b64(stored.StoredKey), b64(stored.ServerKey))
}

func hashed(t *testing.T, password string) string {
	t.Helper()
	b, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Replace(string(b), "$2a$", "$2y$", 1) // as htpasswd writes it
}

// logIn plays the client's side.
func logIn(t *testing.T, u *Users, mechanism, user, password, authzID string) (as string, err error) {
	t.Helper()
	e := u.Start(mechanism, "host")
	if e == nil {
		return "", fmt.Errorf("%s is not offered", mechanism)
	}
	if mechanism == Plain {
		_, done, err := e.Step([]byte(authzID + "\x00" + user + "\x00" + password))
		if done != (err == nil) {
			t.Errorf("done is %v with %v", done, err)
		}
		return e.User(), err
	}
	client, err := hashes[mechanism].NewClient(user, password, authzID)
	if err != nil {
		t.Fatal(err)
	}
	conversation := client.NewConversation()
	var answer []byte
	for done := false; !done; {
		message, err := conversation.Step(string(answer))
		if err != nil {
			return e.User(), err
		}
		if answer, done, err = e.Step([]byte(message)); err != nil {
			return e.User(), err
		}
	}
	// The client verifies the server too.
	if _, err := conversation.Step(string(answer)); err != nil || !conversation.Valid() {
		t.Errorf("the client does not trust the server: %v", err)
	}
	return e.User(), nil
}

// Each user can log in with the right secret, and only by the mechanisms that the
// form of the secret allows.
func TestLogIn_NoRace(t *testing.T) {
	tier.SkipUnlessNamed(t)
	text := strings.Join([]string{
		"# users", "", "alice:" + password, "bob:" + hashed(t, password) + "\r",
		"carol:" + inKafkasForm(t, ScramSHA256, "carol", password), "dave:" + inKafkasForm(t, ScramSHA512, "dave", password),
		"eve:" + hashed(t, password), "eve:" + inKafkasForm(t, ScramSHA512, "eve", password),
	}, "\n")
	byName, _, err := parse([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	u := newUsers(byName)
	all := []string{Plain, ScramSHA256, ScramSHA512}
	if got := u.Mechanisms(); !slices.Equal(got, all) {
		t.Errorf("mechanisms %v", got)
	}
	can := map[string][]string{"alice": all, "bob": {Plain}, "carol": {ScramSHA256}, "dave": {ScramSHA512}, "eve": {Plain, ScramSHA512}, "mallory": nil}
	for range 2 { // the second time uses cached results, which must change nothing
		for user, mechanisms := range can {
			for _, m := range all {
				as, err := logIn(t, u, m, user, password, "")
				if (err == nil) != slices.Contains(mechanisms, m) || as != user {
					t.Errorf("%s by %s: %q, %v", user, m, as, err)
				}
				for _, wrong := range []string{"wrong", password + " ", "correct", hashed(t, password)} {
					if _, err := logIn(t, u, m, user, wrong, ""); err == nil {
						t.Errorf("%s by %s: let in with %q", user, m, wrong)
					}
				}
				if _, err := logIn(t, u, m, user, password, "alice"); user != "alice" && err == nil {
					t.Errorf("%s by %s: may act for alice", user, m)
				}
			}
		}
	}
	if as, err := logIn(t, u, Plain, "alice", password, "alice"); err != nil || as != "alice" {
		t.Errorf("alice for herself: %q, %v", as, err)
	}
	for _, token := range []string{"", "alice", "\x00alice\x00", "\x00\x00" + password, "\x00alice\x00" + password + "\x00"} {
		if _, done, err := u.Start(Plain, "host").Step([]byte(token)); done || err == nil {
			t.Errorf("token %q: done %v, %v", token, done, err)
		}
	}
	// A SCRAM exchange is over when it has failed.
	e := u.Start(ScramSHA256, "host")
	e.Step([]byte("rubbish"))
	if _, done, err := e.Step([]byte("c=biws,r=x,p=AAAA")); done || err == nil {
		t.Error("the exchange goes on after a failed step")
	}
}

// Errors name the line that can't be used, without the secret.
func TestParseErrors(t *testing.T) {
	const secret = "s3cr3t"
	for text, want := range map[string]string{
		"":                                    "names no user",
		"# nobody\n":                          "names no user",
		"alice\n":                             "line 1 is not user:secret",
		":" + secret:                          "line 1 is not user:secret",
		"alice:\n":                            "line 1 is not user:secret",
		"a:" + secret + "\na:" + secret:       "line 2: the user has another secret",
		"a:$apr1$" + secret + "$x":            "line 1: the password is hashed in a way that is not supported",
		"a:{SHA}" + secret:                    "hashed in a way",
		"a:$2y$10$" + secret:                  "hashed in a way", // broken off
		"a:$6$rounds=5000$x$" + secret:        "hashed in a way",
		"a:SCRAM-SHA-1=[salt=" + secret + "]": "hashed in a way",
		"a:SCRAM-SHA-256=[salt=c2FsdA==,stored_key=" + secret + ",server_key=AA==,iterations=4096]": "line 1: SCRAM-SHA-256=[…]: stored_key is not base64",
		"a:SCRAM-SHA-256=[salt=c2FsdA==,stored_key=AAAA,server_key=AAAA,iterations=4096]":           "must have 32 bytes",
		"a:SCRAM-SHA-256=[password=" + secret + "]":                                                 "the only fields are salt",
		"a:SCRAM-SHA-256=[iterations=4096]":                                                         "salt is missing",
		"a:" + strings.Replace(inKafkasForm(t, ScramSHA256, "a", secret), "=8192", "=100", 1):       "iterations is below 4096",
		"a:" + strings.Repeat(secret, 1<<16):                                                        "a line is too long",
	} {
		_, _, err := parse([]byte(text))
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), secret) {
			t.Errorf("%.60q: %v, want %q", text, err, want)
		}
	}
}

// The file is read again when it changes. If the new content can't be used, this is
// logged once, without secrets, and the previous users stay.
func TestRotation(t *testing.T) {
	path := filepath.Join(t.TempDir(), "users")
	write := func(text string) {
		t.Helper()
		// As kubelet does it: another file takes the name.
		if err := os.WriteFile(path+".new", []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(path+".new", path); err != nil {
			t.Fatal(err)
		}
	}
	core, logs := observer.New(zapcore.DebugLevel)
	if _, err := Open("LISTEN_SASL_FILE", path, zap.New(core)); err == nil || !strings.Contains(err.Error(), "LISTEN_SASL_FILE") {
		t.Errorf("no file: %v", err)
	}
	write("alice")
	if _, err := Open("LISTEN_SASL_FILE", path, zap.New(core)); err == nil || !strings.Contains(err.Error(), "LISTEN_SASL_FILE="+path+" can't be used: line 1") {
		t.Errorf("a file that can't be used: %v", err)
	}
	write("alice:first")
	f, err := Open("LISTEN_SASL_FILE", path, zap.New(core))
	if err != nil {
		t.Fatal(err)
	}
	may := func(password string) bool {
		t.Helper()
		_, err := logIn(t, f.Users(), Plain, "alice", password, "")
		return err == nil
	}
	if !may("first") || may("second") {
		t.Error("before the change, the first password must work and the second must not")
	}
	write("alice:second")
	if may("first") || !may("second") {
		t.Error("after the change, the second password must work and the first must not")
	}
	write("alice:$apr1$third$x")
	for range 3 {
		if !may("second") || may("$apr1$third$x") {
			t.Error("with a file that can't be used, the second password must still work")
		}
	}
	if logs.Len() != 1 || strings.Contains(fmt.Sprint(logs.All()), "third") {
		t.Errorf("logged: %v", logs.All())
	}
	write("alice:fourth")
	if !may("fourth") {
		t.Error("after the file was repaired, the fourth password must work")
	}
}
