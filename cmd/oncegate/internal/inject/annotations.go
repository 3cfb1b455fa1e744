package inject

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/config/input"
)

// The annotations of a pod. The chart's README explains them.
const (
	prefix           = "oncegate.io/"
	annotationInject = prefix + "inject" // also a label
	labelInjected    = prefix + "injected"

	settingPrefix      = prefix + "env."
	annotationBrokers  = prefix + "upstream-brokers"
	annotationConfig   = prefix + "config"
	annotationSecret   = prefix + "secret"
	annotationFiles    = prefix + "files"
	annotationEnv      = prefix + "bootstrap-env"
	annotationFor      = prefix + "bootstrap-containers"
	annotationAfter    = prefix + "start-after"
	annotationWait     = prefix + "wait-for-kafka"
	annotationRedirect = prefix + "redirect-ports"
	defaultBootstrap   = "KAFKA_BOOTSTRAP_SERVERS"
	upstreamBrokersVar = "UPSTREAM_BROKERS"
)

// resource is a field of a container's resources.
type resource struct{ kind, name string }

var resourceAnnotations = map[string]resource{
	prefix + "cpu-request":    {"requests", "cpu"},
	prefix + "cpu-limit":      {"limits", "cpu"},
	prefix + "memory-request": {"requests", "memory"},
	prefix + "memory-limit":   {"limits", "memory"},
}

// podOptions holds a pod's annotations after parsing.
type podOptions struct {
	settings    map[string]string
	configMaps  []string
	secrets     []string
	files       []string
	bootstrap   []string        // variables that hold Oncegate's address
	containers  map[string]bool // those that get these variables; empty: all
	startAfter  []string
	startAtOnce bool   // the application does not wait until Kafka answers
	mustWait    bool   // it waits, even in a Job
	redirect    string // ports, separated by commas; empty: none
	resources   map[resource]string
	ignored     []string // warnings about annotations whose prefix is in another case
}

var (
	variableName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)
	settingName  = regexp.MustCompile(`^[A-Z][A-Z0-9_]*$`)
	objectName   = regexp.MustCompile(`^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$`)
	quantity     = regexp.MustCompile(`^[0-9]+(\.[0-9]+)?(m|k|Ki|M|Mi|G|Gi|T|Ti)?$`)
)

// readPodOptions parses a pod's annotations. An unknown one that starts with
// oncegate.io/ is an error: a misspelt annotation must not be ignored silently.
func readPodOptions(annotations map[string]string) (*podOptions, error) {
	w := &podOptions{
		settings:   make(map[string]string),
		containers: make(map[string]bool),
		resources:  make(map[resource]string),
	}
	for _, name := range slices.Sorted(maps.Keys(annotations)) {
		if !isOurs(name) {
			continue
		}
		value := annotations[name]
		if err := w.read(name, value); err != nil && !strings.HasPrefix(name, prefix) {
			w.ignored = append(w.ignored, fmt.Sprintf("annotation %s %s %s in lower case", name, NoEffect, prefix))
		} else if err != nil {
			return nil, fmt.Errorf("annotation %s: %s %w", name, quoted(name, value), err)
		}
	}
	if len(w.containers) > 0 && len(w.bootstrap) == 0 {
		return nil, fmt.Errorf("annotation %s chooses containers for the bootstrap servers, but %s is missing: it names the variable", annotationFor, annotationEnv)
	}
	return w, nil
}

// isOurs reports whether an annotation has Oncegate's prefix, in any case.
func isOurs(name string) bool {
	return len(name) >= len(prefix) && strings.EqualFold(name[:len(prefix)], prefix)
}

// quoted returns an annotation's value for a message, unless it may be a secret. That is so if the
// annotation is misspelt, or if a secret stands in place of a Secret's name.
func quoted(name, value string) string {
	if !slices.Contains(known(), name) || name == annotationSecret || name == annotationFiles {
		return "its value"
	}
	return strconv.Quote(input.Excerpt(value, maxNameBytes))
}

func (w *podOptions) read(name, value string) (err error) {
	if setting, ok := strings.CutPrefix(name, settingPrefix); ok {
		if !settingName.MatchString(setting) {
			return fmt.Errorf("is for %s, which is not a setting: settings are in upper case", setting)
		}
		w.settings[setting] = config.CleanElsewhere(setting, value)
		return nil
	}
	value = input.Clean(value)
	if r, ok := resourceAnnotations[name]; ok {
		w.resources[r], err = r.quantity(value)
		return err
	}
	switch name {
	case annotationInject:
		return nil
	case annotationBrokers:
		if value == "" {
			return fmt.Errorf("names no broker")
		}
		w.settings[upstreamBrokersVar] = config.CleanElsewhere(upstreamBrokersVar, value)
	case annotationConfig:
		w.configMaps, err = list(value, objectName, "the name of a ConfigMap")
	case annotationSecret:
		w.secrets, err = secretNames(value)
	case annotationFiles:
		w.files, err = secretNames(value)
	case annotationAfter:
		w.startAfter, err = list(value, objectName, "the name of an init container")
	case annotationWait:
		waits, err := input.Switch(value)
		if err != nil {
			return errors.New("is neither true nor false")
		}
		w.startAtOnce, w.mustWait = !waits, waits
	case annotationRedirect:
		if _, err := config.ParsePorts(value); err != nil {
			return fmt.Errorf("is not a list of ports such as 9092,9094")
		}
		w.redirect, w.settings["LISTEN_REDIRECTED"] = strings.Join(input.List(value), ","), "on"
	case annotationFor:
		var names []string
		names, err = list(value, objectName, "the name of a container")
		for _, name := range names {
			w.containers[name] = true
		}
	case annotationEnv:
		on, switchErr := input.Switch(value)
		switch {
		case switchErr != nil || len(value) == 1 && variableName.MatchString(value):
			w.bootstrap, err = list(value, variableName, "the name of a variable, or true")
		case on:
			w.bootstrap = []string{defaultBootstrap}
		}
	default:
		if meant := nearAnnotation(name); meant != "" {
			return fmt.Errorf("has no effect, since the annotation is unknown; did you mean %s? Known are %s", meant, strings.Join(known(), ", "))
		}
		return fmt.Errorf("has no effect, since the annotation is unknown; known are %s", strings.Join(known(), ", "))
	}
	return err
}

// quantity returns a value as Kubernetes writes it.
func (r resource) quantity(value string) (string, error) {
	if quantity.MatchString(value) {
		return value, nil
	}
	if r.name == "memory" {
		bytes, err := input.Size(value)
		if doubt, ok := errors.AsType[input.Doubt](err); ok {
			return "", fmt.Errorf("is not a quantity such as 512Mi: %w", doubt)
		}
		if err == nil {
			value = strings.TrimSuffix(input.FormatSize(bytes), "B")
		}
	} else if cores, err := strconv.ParseFloat(value, 64); err == nil { // .5
		value = strconv.FormatFloat(cores, 'f', -1, 64)
	}
	value = strings.ReplaceAll(value, " m", "m")
	if !quantity.MatchString(value) {
		return "", fmt.Errorf("is not a quantity such as 250m or 512Mi")
	}
	return value, nil
}

// spaced matches two words with only spaces between them. They may be one name with a typing error.
var spaced = regexp.MustCompile(`^[^\[]*\w +\w`)

var (
	errSpace    = errors.New("has a space in it: a name has none, and commas separate several")
	errLongList = fmt.Errorf("has more than %d names", maxNames)
)

// list reads a list of at least one name.
func list(value string, form *regexp.Regexp, what string) ([]string, error) {
	names := input.List(value)
	if len(names) == 0 {
		names = []string{value}
	}
	if len(names) > maxNames {
		return nil, errLongList
	}
	for _, name := range names {
		if len(name) > maxNameBytes || !form.MatchString(name) {
			return nil, fmt.Errorf("holds %q, which is not %s", input.Excerpt(name, maxNameBytes), what)
		}
	}
	if spaced.MatchString(value) {
		return nil, errSpace
	}
	return names, nil
}

// secretNames reads a list of Secrets. Its errors don't quote the value, which may be a password.
func secretNames(value string) ([]string, error) {
	names, err := list(value, objectName, "the name of a Secret")
	if err != nil && !errors.Is(err, errLongList) && !errors.Is(err, errSpace) {
		return nil, errors.New("is not the name of a Secret, or a list of such names")
	}
	return names, err
}

// nearAnnotation returns the annotation that an unknown one probably stands for, or "".
func nearAnnotation(name string) string {
	var names []string
	for _, one := range known() {
		names = append(names, one[len(prefix):])
	}
	name = name[len(prefix):]
	if meant := input.Nearest(name, names...); meant != "" {
		return prefix + meant
	}
	setting := strings.NewReplacer("-", "_", ".", "_").Replace(strings.ToUpper(name))
	setting = config.Nearest(strings.TrimPrefix(setting, "ENV_"))
	if setting != "" {
		return settingPrefix + setting
	}
	return ""
}

func known() []string {
	names := []string{annotationInject, annotationBrokers, annotationConfig, annotationSecret, annotationFiles, annotationEnv, annotationFor, annotationAfter, annotationWait, annotationRedirect, settingPrefix + "SETTING"}
	names = slices.AppendSeq(names, maps.Keys(resourceAnnotations))
	slices.Sort(names)
	return names
}
