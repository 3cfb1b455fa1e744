package kube

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// process is one replica of the injector, with the settings of its Deployment.
type process struct {
	cmd *exec.Cmd
	log bytes.Buffer
}

// freePort returns a port that was free a moment ago.
func freePort(t *testing.T) int {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().(*net.TCPAddr).Port
}

// ports are the two ports of an injector.
type ports struct{ usual, upgrade int }

func freePorts(t *testing.T) ports {
	t.Helper()
	p := ports{freePort(t), freePort(t)}
	for p.upgrade == p.usual {
		p.upgrade = freePort(t)
	}
	return p
}

// flag gives the chart's Service these ports.
func (p ports) flag() string {
	return fmt.Sprintf("--set=injector.port=%d,injector.upgradePort=%d", p.usual, p.upgrade)
}

// startInjector runs the injector with the arguments of the chart's Deployment, except for
// its addresses and, if validity is not empty, the validity of its certificates. It has the
// service account and the permissions from the chart.
func startInjector(t *testing.T, at ports, validity string) *process {
	t.Helper()
	var d appsv1.Deployment
	get(t, namespace, injector, &d)
	arguments := slices.Clone(d.Spec.Template.Spec.Containers[0].Args)
	folder := t.TempDir()
	for i, a := range arguments {
		switch name, _, _ := strings.Cut(a, "="); name {
		case "--listen":
			arguments[i] = fmt.Sprintf("--listen=127.0.0.1:%d", at.usual)
		case "--sidecar":
			arguments[i] = "--sidecar=" + filepath.Join(folder, "sidecar.json")
		case "--validity":
			if validity != "" {
				arguments[i] = "--validity=" + validity
			}
		}
	}
	var sidecar corev1.ConfigMap
	get(t, namespace, d.Spec.Template.Spec.Volumes[0].ConfigMap.Name, &sidecar)

	account := &corev1.ServiceAccount{}
	account.Namespace, account.Name = namespace, d.Spec.Template.Spec.ServiceAccountName
	token := &authenticationv1.TokenRequest{}
	if err := server.client.SubResource("token").Create(t.Context(), account, token); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string][]byte{
		"sidecar.json": []byte(sidecar.Data["sidecar.json"]),
		"ca.crt":       server.config.CAData, "namespace": []byte(namespace), "token": []byte(token.Status.Token),
	} {
		if err := os.WriteFile(filepath.Join(folder, name), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	address, err := url.Parse(server.config.Host)
	if err != nil {
		t.Fatal(err)
	}
	if address.Host == "" { // host:port without a scheme
		address.Host = server.config.Host
	}
	host, apiPort, err := net.SplitHostPort(address.Host)
	if err != nil {
		t.Fatal(err)
	}
	p := &process{cmd: exec.Command(filepath.Join(bin, "oncegate"), append(arguments, "--account="+folder, "--linger=1s")...)}
	p.cmd.Env = []string{"KUBERNETES_SERVICE_HOST=" + host, "KUBERNETES_SERVICE_PORT=" + apiPort, fmt.Sprint("UPGRADE_ADDRESS=127.0.0.1:", at.upgrade)}
	p.cmd.Stderr = &p.log
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if p.cmd.ProcessState == nil {
			p.cmd.Process.Kill()
			p.cmd.Wait()
		}
		if t.Failed() {
			t.Logf("injector at %d:\n%s", at.usual, p.log.String())
		}
	})
	return p
}

// attacked creates pods while clients send large reviews to the injector and never complete
// them. The pods must be injected, and the injector must stay within the chart's memory limit.
func attacked(t *testing.T, port int, p *process) {
	const senders, most, limit = 30, 8 << 20, 64 << 20
	part := strings.Repeat("x", most-1)
	for n := range senders {
		c, err := tls.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", port), &tls.Config{InsecureSkipVerify: true})
		if err != nil {
			t.Fatal(err)
		}
		defer c.NetConn().Close()
		c.SetDeadline(time.Now().Add(10 * time.Second))
		fmt.Fprintf(c, "POST /pods HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n", most)
		fmt.Fprint(c, part) // this fails if the injector has closed the connection
		if n%10 != 9 {
			continue
		}
		if pod := annotated("plain", fmt.Sprint("attacked-", n)); dry(t, pod) != nil || sidecar(pod) == nil {
			t.Errorf("after %d incomplete reviews, an annotated pod is not injected", n+1)
		}
	}
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.cmd.Process.Pid))
	if err != nil {
		t.Fatal(err)
	}
	var peak int64
	for line := range strings.Lines(string(status)) {
		if kib, is := strings.CutPrefix(line, "VmHWM:"); is {
			fmt.Sscan(kib, &peak)
		}
	}
	if peak == 0 || peak<<10 > limit {
		t.Errorf("the injector used %d MiB, more than its limit of %d MiB", peak>>10, limit>>20)
	}
}

// stop sends SIGTERM, as Kubernetes does, and waits until the injector has ended.
func (p *process) stop(t *testing.T) {
	t.Helper()
	if err := p.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- p.cmd.Wait() }()
	select {
	case err := <-ended:
		if err != nil {
			t.Errorf("the injector failed after SIGTERM: %v", err)
		}
	case <-time.After(15 * time.Second):
		t.Error("the injector did not end within 15 s after SIGTERM")
	}
}

// reachable changes the chart's Service so that the API server reaches the injector on this
// machine. The test has no pod network and no kube-proxy.
func reachable(t *testing.T) {
	t.Helper()
	s := &corev1.Service{}
	s.Namespace, s.Name = namespace, injector
	patch, _ := json.Marshal(map[string]any{"spec": map[string]any{"type": "ExternalName", "externalName": "localhost", "clusterIP": nil, "clusterIPs": nil, "selector": nil}})
	if err := server.client.Patch(t.Context(), s, client.RawPatch("application/merge-patch+json", patch)); err != nil {
		t.Fatal(err)
	}
}

func get(t *testing.T, namespace, name string, into client.Object) {
	t.Helper()
	if err := server.client.Get(t.Context(), client.ObjectKey{Namespace: namespace, Name: name}, into); err != nil {
		t.Fatal(err)
	}
}

// as returns a client that acts as a service account.
func as(t *testing.T, account string) client.Client {
	t.Helper()
	config := *server.config
	config.Impersonate.UserName = "system:serviceaccount:" + namespace + ":" + account
	config.Impersonate.Groups = []string{"system:serviceaccounts", "system:authenticated"}
	c, err := client.New(&config, client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return c
}
