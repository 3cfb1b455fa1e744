// Package registry runs a real OCI registry on loopback, which wants a login. It is the program
// docker-registry of Debian and Ubuntu.
package registry

import (
	"encoding/base64"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/crypto/bcrypt"

	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/process"
)

// User and Password are the only login.
const User, Password = "publisher", "the-right-password"

const settings = `version: 0.1
log: {level: error, accesslog: {disabled: true}}
storage: {filesystem: {rootdirectory: data}}
auth: {htpasswd: {realm: test, path: htpasswd}}
http: {addr: %q, relativeurls: true}
`

// Start starts an empty registry without TLS, and returns its address. It ends with the test.
func Start(t *testing.T) string {
	t.Helper()
	kafka.RequireTools(t, kafka.Tool("docker-registry"))
	address := fmt.Sprintf("127.0.0.1:%d", kafka.Ports(t, 1))
	hash, err := bcrypt.GenerateFromPassword([]byte(Password), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	c := exec.Command("docker-registry", "serve", "settings.yaml")
	c.Dir = t.TempDir()
	c.Env = []string{} // it takes each variable that begins with REGISTRY for a setting
	write(t, c.Dir, "htpasswd", User+":"+string(hash)+"\n")
	write(t, c.Dir, "settings.yaml", fmt.Sprintf(settings, address))
	p, err := process.Start(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Kill)
	for limit := time.Now().Add(time.Minute); p.Running() && time.Now().Before(limit); time.Sleep(20 * time.Millisecond) {
		if conn, err := net.Dial("tcp", address); err == nil {
			conn.Close()
			return address
		}
	}
	t.Fatalf("the registry does not listen at %s: %v", address, p.Err())
	return ""
}

// Login returns a folder for DOCKER_CONFIG, as `docker login` leaves it. Without a password, it has no login.
func Login(t *testing.T, address, password string) string {
	t.Helper()
	folder, logins := t.TempDir(), ""
	if password != "" {
		logins = fmt.Sprintf(`%q: {"auth": %q}`, address, base64.StdEncoding.EncodeToString([]byte(User+":"+password)))
	}
	write(t, folder, "config.json", `{"auths": {`+logins+`}}`)
	return folder
}

func write(t *testing.T, folder, name, text string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(folder, name), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
