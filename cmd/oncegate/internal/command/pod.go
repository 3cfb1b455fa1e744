package command

import (
	"cmp"
	"os"
	"regexp"

	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/printable"
)

// inImage is the program's path in the image, where no PATH leads to it.
const inImage = "/oncegate"

// pod says where Oncegate's container runs. It is the zero value outside Kubernetes.
type pod struct {
	isPod           bool
	name, namespace string // empty if they are not known
}

func thisPod(env config.Environ) pod {
	_, isInjected := env.Lookup("POD_WARNINGS") // each injected sidecar has it
	program, _ := os.Executable()
	// Another image may have a shell, and the program anywhere.
	if !isInjected && (program != inImage || env.Get("KUBERNETES_SERVICE_HOST") == "") {
		return pod{}
	}
	name, _ := os.Hostname()
	resolver, _ := os.ReadFile("/etc/resolv.conf")
	return pod{isPod: true, name: name, namespace: namespaceIn(string(resolver))}
}

// namespaceIn reads /etc/resolv.conf. The service account's folder has the namespace too, but many pods lack it.
func namespaceIn(resolver string) string {
	if found := regexp.MustCompile(`(?m)^search ([a-z0-9-]+)\.svc\.`).FindStringSubmatch(resolver); found != nil {
		return found[1]
	}
	return ""
}

// exec returns what stands in front of a program to run it in the container, or "" outside a pod.
func (p pod) exec() string {
	if !p.isPod {
		return ""
	}
	return "kubectl exec " + printable.ShellWord(cmp.Or(p.name, "POD")) + " -n " + cmp.Or(p.namespace, "NAMESPACE") + " -c oncegate --"
}
