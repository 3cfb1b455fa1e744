// Command accepts reads manifests that Helm rendered. It checks that the binary accepts the
// settings of each Oncegate in them, whether it is a gateway or an injected sidecar.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/test/kit/settings"
)

func main() {
	found := 0
	for _, path := range os.Args[1:] {
		all, err := oncegates(path)
		if err != nil {
			fatal(path, err)
		}
		for _, o := range all {
			if err := o.check(); err != nil {
				fatal(path, err)
			}
		}
		found += len(all)
	}
	if found == 0 {
		fatal("no Oncegate", fmt.Errorf("in %d files", len(os.Args)-1))
	}
	fmt.Printf("the settings of %d Oncegates are accepted\n", found)
}

func fatal(where string, err error) {
	fmt.Fprintf(os.Stderr, "accepts: %s: %v\n", where, err)
	os.Exit(1)
}

// oncegate is a container that runs `oncegate serve`.
type oncegate struct {
	container
	settings map[string]string // of the injector's template, which become variables
	grace    int               // terminationGracePeriodSeconds; 0: the pod's own
}

type container struct {
	Env []struct {
		Name, Value string
		ValueFrom   any `yaml:"valueFrom"`
	}
	Args  []string
	Ports []struct {
		ContainerPort int `yaml:"containerPort"`
	}
	VolumeMounts []struct {
		MountPath string `yaml:"mountPath"`
		ReadOnly  bool   `yaml:"readOnly"`
	} `yaml:"volumeMounts"`
}

// oncegates returns all Oncegates in a file of manifests.
func oncegates(path string) (all []oncegate, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	for in := yaml.NewDecoder(f); ; {
		var object struct {
			Kind string
			Data map[string]string
			Spec struct {
				Template struct {
					Spec struct {
						Containers                    []container
						TerminationGracePeriodSeconds int `yaml:"terminationGracePeriodSeconds"`
					}
				}
			}
		}
		switch err := in.Decode(&object); {
		case errors.Is(err, io.EOF):
			return all, nil
		case err != nil:
			return nil, err
		}
		if text := object.Data["sidecar.json"]; text != "" {
			var sidecar struct {
				Container any
				Settings  map[string]string
			}
			if err := json.Unmarshal([]byte(text), &sidecar); err != nil {
				return nil, err
			}
			o := oncegate{settings: sidecar.Settings}
			text, err := yaml.Marshal(sidecar.Container)
			if err != nil {
				return nil, err
			}
			if err := yaml.Unmarshal(text, &o.container); err != nil {
				return nil, err
			}
			all = append(all, o)
		}
		pod := &object.Spec.Template.Spec
		for _, c := range pod.Containers {
			if object.Kind == "Deployment" && (len(c.Args) == 0 || c.Args[0] != "inject") {
				all = append(all, oncegate{container: c, grace: pod.TerminationGracePeriodSeconds})
			}
		}
	}
}

// fromElsewhere holds settings that may come from a Secret or from the pod's annotations,
// and so may be missing in a manifest.
var fromElsewhere = map[string]string{
	"UPSTREAM_BROKERS":       "kafka:9092",
	"UPSTREAM_SASL_USER":     "user",
	"UPSTREAM_SASL_PASSWORD": "password",
}

// check loads the settings, and compares them with the container around them.
func (o *oncegate) check() error {
	folder, err := os.MkdirTemp("", "accepts-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(folder)
	values := make(map[string]string)
	maps.Copy(values, o.settings)
	for _, v := range o.Env {
		if v.ValueFrom == nil {
			values[v.Name] = v.Value
		}
	}
	mechanism := values["UPSTREAM_SASL_MECHANISM"]
	for name, value := range fromElsewhere {
		if _, set := values[name]; !set && (name == "UPSTREAM_BROKERS" || mechanism == "PLAIN" || strings.HasPrefix(mechanism, "SCRAM")) {
			values[name] = value
		}
	}
	environ := []string{"KUBERNETES_SERVICE_HOST=10.0.0.1"}
	for name, value := range values {
		// In a running pod, these files come from a Secret or a ConfigMap.
		if strings.HasPrefix(value, "/etc/oncegate") {
			value = filepath.Join(folder, filepath.Base(value))
			if err := os.WriteFile(value, nil, 0o600); err != nil {
				return err
			}
		}
		environ = append(environ, name+"="+value)
	}
	cfg, _, err := config.Load(environ)
	if err != nil {
		return err
	}
	for name := range values {
		if !settings.Has(name) {
			return fmt.Errorf("%s is not a setting", name)
		}
	}
	return o.fits(&cfg)
}

func (o *oncegate) fits(cfg *config.Config) error {
	written := false
	for _, m := range o.VolumeMounts {
		written = written || strings.HasPrefix(cfg.StateDir+"/", m.MountPath+"/") && !m.ReadOnly
	}
	if !written {
		return fmt.Errorf("the container has no writable volume for STATE_DIR=%q", cfg.StateDir)
	}
	exposed := false
	for _, p := range o.Ports {
		exposed = exposed || strings.HasSuffix(string(cfg.AdminAddress), fmt.Sprintf(":%d", p.ContainerPort))
	}
	if !exposed {
		return fmt.Errorf("the container has no port for ADMIN_ADDRESS=%s", cfg.AdminAddress)
	}
	if o.grace > 0 && (cfg.DrainDelay+cfg.DrainTimeout).Seconds() >= float64(o.grace) {
		return fmt.Errorf("DRAIN_DELAY=%v and DRAIN_TIMEOUT=%v are not shorter than the grace period of %d seconds", cfg.DrainDelay, cfg.DrainTimeout, o.grace)
	}
	return nil
}
