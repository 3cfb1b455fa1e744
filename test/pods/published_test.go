package pods

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/test/kit/registry"
)

// The registry and the chart, as the manual names them.
const (
	exampleRegistry = "registry.example.com/team"
	exampleChart    = "oci://" + exampleRegistry + "/oncegate"
)

// installation is the manual's two commands, made ready for this cluster.
type installation struct {
	chart  string // what takes the place of exampleChart, with its flags
	script string // what is left to run: helm install
	image  string // how the name of the image begins that the pods must get
	login  string // Docker's credentials for the registry, if there is one
}

// publish runs the manual's `make publish`, against a new registry that wants a login. The node
// has to pull the image from there, and Helm the chart.
//
// Another cluster can't reach this machine's loopback, and an earlier commit can't publish. Then
// the nodes get the image directly, and the chart comes from a folder.
func publish(t *testing.T, commands string) installation {
	t.Helper()
	needCluster(t)
	first, install, _ := strings.Cut(strings.TrimSpace(commands), "\n")
	if *clone == "" {
		load(t)
		const repository = "registry.example.com/oncegate"
		i := installation{chart: filepath.Join(*current, "charts/oncegate") + " --set image.repository=" + repository, image: repository + ":"}
		i.script = i.helm(t, install)
		return i
	}
	loadImage(t, *app)
	address := registry.Start(t)
	i := installation{image: address + "/team/oncegate-image@sha256:", login: registry.Login(t, address, registry.Password)}
	login := "export DOCKER_CONFIG=" + i.login + "\n"
	c := command("bash", "-ec", login+replace(t, first, exampleRegistry, address+"/team"))
	c.Dir = *clone
	t.Log(must(t, c))

	i.chart = "oci://" + address + "/team/oncegate --plain-http"
	i.script = i.helm(t, install) + " " + privateRegistry(t).quoted(t, "--set 'image.pullSecrets")
	return i
}

// helm returns a command of the manual with this installation's chart and login. Flags can be appended.
func (i installation) helm(t *testing.T, command string) string {
	t.Helper()
	return "DOCKER_CONFIG=" + i.login + " " + replace(t, strings.TrimSpace(command), exampleChart, i.chart)
}

func privateRegistry(t *testing.T) step {
	return step{text: section(t, "docs/kubernetes.md", "A private registry")}
}

// allowPulls gives the pods of a namespace the registry's login, as the manual says.
func (i installation) allowPulls(t *testing.T, s space) {
	t.Helper()
	if i.login == "" {
		return
	}
	if must(t, s.kubectl("get", "namespace", string(s), "--ignore-not-found")) == "" {
		must(t, s.kubectl("create", "namespace", string(s)))
	}
	s.awaitAccount(t)
	must(t, s.kubectl("create", "secret", "docker-registry", "regcred", "--from-file=.dockerconfigjson="+filepath.Join(i.login, "config.json")))
	must(t, s.kubectl("patch", "serviceaccount", "default", "-p", `{"imagePullSecrets": [{"name": "regcred"}]}`))
}

// expectImage fails unless the producer's sidecar has the image, and the injector's node has pulled it.
func (i installation) expectImage(t *testing.T, r release, p *producer) {
	t.Helper()
	image := p.pods(t, ".spec.initContainers[*].image")
	if !strings.HasPrefix(image, i.image) {
		t.Errorf("the sidecar has the image %s, and not %s…", image, i.image)
	}
	events := r.get(t, `{range .items[*]}{.message}{"\n"}{end}`, "events", "--field-selector=reason=Pulled")
	t.Log(events)
	if i.login != "" && !strings.Contains(events, `Successfully pulled image "`+image) {
		t.Errorf("the node has not pulled %s", image)
	}
}
