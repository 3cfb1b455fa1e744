package config

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/oncegate/oncegate/internal/config/input"
)

// IDStore names the servers that keep the ids of records. It is zero if Oncegate keeps them
// itself.
//
//	redis://host:port/database           one server; rediss with TLS
//	redis://host:port,host:port          a cluster
//	redis://host:port?cluster=on         the same, if one address stands for all nodes
//	redis://host:port,host:port?master=x Sentinels that know the master x
//	redis://host:port?msetex=on          each node has that command, and will keep it
type IDStore struct {
	Addresses Addresses
	TLS       bool
	Cluster   bool
	Master    string
	Database  int
	Sentinel  SentinelLogin
	MSETEX    bool
}

// storeScheme matches the schemes that clients of Redis and Valkey use.
var storeScheme = regexp.MustCompile(`^(?:redis|valkey|tcp)(s|\+tls|\+ssl)?(?:[+-](cluster|sentinel))?$`)

// UnmarshalText implements encoding.TextUnmarshaler.
func (k *IDStore) UnmarshalText(b []byte) error { return k.read(string(b), func(string) {}) }

// read parses the setting. If it ignores the option cluster, it passes the reason to ignored.
func (k *IDStore) read(given string, ignored func(why string)) error {
	text := input.Clean(given)
	if strings.EqualFold(text, "memory") {
		return nil
	}
	if hasLogin.MatchString(sentinelOption.ReplaceAllString(text, "")) {
		return errors.New("user and password have settings of their own")
	}
	scheme, rest, hasScheme := strings.Cut(text, "://")
	if !hasScheme {
		if input.IsHost(text) { // it may be a kind of store, such as redis
			return input.Doubtf("if %s is the server's host, write redis://%[1]s", text)
		}
		scheme, rest = "redis", text
	}
	kind := storeScheme.FindStringSubmatch(strings.ToLower(scheme))
	if kind == nil {
		return errors.New("the scheme is neither redis nor rediss")
	}
	k.TLS, k.Cluster = kind[1] != "", kind[2] == "cluster"
	// In a list, each server may have the scheme.
	rest, query, _ := strings.Cut(strings.ReplaceAll(rest, scheme+"://", ""), "?")
	if strings.Contains(rest, "://") {
		return input.Doubtf("its servers have different schemes")
	}
	hosts, database, _ := strings.Cut(rest, "/")
	database, err := k.readOptions(query, strings.TrimRight(database, "/,"), ignored)
	if err != nil {
		return err
	}
	if err := k.Sentinel.check(k.Master); err != nil {
		return err
	}
	defaultPort := 6379
	if k.Master != "" {
		defaultPort = 26379
	} else if kind[2] == "sentinel" {
		return input.Doubtf("Sentinels need the name of the master: write redis://%s?master=NAME", hosts)
	}
	k.Addresses, _, err = input.Servers(hosts, defaultPort)
	if err != nil {
		return err
	}
	if database != "" {
		k.Database, err = strconv.Atoi(database)
		if err != nil || k.Database < 0 {
			return input.Doubtf("%q is not the number of a database", database)
		}
	}
	if k.Cluster && k.Database != 0 && kind[2] != "cluster" && k.Master == "" && len(k.Addresses) == 1 {
		k.Cluster = false
		ignored("a cluster has only database 0: remove the option or the database")
	}
	k.Cluster = k.Master == "" && (k.Cluster || len(k.Addresses) > 1)
	if k.Cluster && k.Database != 0 {
		return input.Doubtf("a cluster has only database 0")
	}
	return nil
}

// readOptions reads what follows the ?. It returns the database, which the path or an option names.
func (k *IDStore) readOptions(query, database string, ignored func(string)) (string, error) {
	options, err := url.ParseQuery(query)
	if err != nil {
		return "", err
	}
	var tls, msetex []bool
	for given := range options {
		value := options.Get(given)
		if k.Sentinel.set(given, value) {
			continue
		}
		if strings.Contains(strings.ToLower(value), "?msetex") {
			return "", input.Doubtf("it has a second ?: join its options with &")
		}
		switch name, _ := input.Word(given, "master", "master_name", "sentinelMasterId", "cluster", "tls", "ssl", "db", "msetex"); name {
		case "":
			return "", input.Doubtf("%q is not an option: there are master=NAME, cluster=on and msetex=on", given)
		case "db":
			if database != "" && database != value {
				return "", input.Doubtf("it names two databases")
			}
			database = value
		case "cluster":
			on, err := input.Switch(value)
			if err != nil && value != "" {
				ignored("it is neither on nor off")
			}
			k.Cluster = k.Cluster || on
		case "msetex":
			for _, value := range options[given] {
				on, err := input.Switch(value)
				if err != nil {
					return "", input.Doubtf("%s must be on or off", given)
				}
				msetex = append(msetex, on)
			}
		case "tls", "ssl":
			for _, value := range options[given] {
				on, err := input.Switch(value)
				if err != nil {
					return "", input.Doubtf("%s must be on or off; for TLS, write rediss://", given)
				}
				tls = append(tls, on)
			}
		default:
			k.Master = value
		}
	}
	k.MSETEX = slices.Contains(msetex, true)
	if k.MSETEX && slices.Contains(msetex, false) {
		return "", input.Doubtf("its options turn msetex both on and off")
	}
	switch on, off := slices.Contains(tls, true), slices.Contains(tls, false); {
	case on && off:
		return "", input.Doubtf("its options turn TLS both on and off")
	case k.TLS && off:
		return "", input.Doubtf("its scheme asks for TLS, and an option does not")
	case on:
		k.TLS = true
	}
	return database, nil
}

// text returns the clean form of the setting.
func (k IDStore) text() string {
	if k.Addresses == nil {
		return "memory"
	}
	text := "redis://"
	if k.TLS {
		text = "rediss://"
	}
	text += strings.Join(k.Addresses, ",")
	if k.Database != 0 {
		text += "/" + strconv.Itoa(k.Database)
	}
	var options []string
	switch {
	case k.Master != "":
		options = append(options, "master="+url.QueryEscape(k.Master)+k.Sentinel.text())
	case k.Cluster && len(k.Addresses) == 1:
		options = append(options, "cluster=on")
	}
	if k.MSETEX {
		options = append(options, "msetex=on")
	}
	if options != nil {
		text += "?" + strings.Join(options, "&")
	}
	return text
}

// storeFaults checks the settings of the shared store against each other.
func (c *Config) storeFaults(values map[string]string) (faults Faults) {
	const store = "IDEMPOTENCY_STORE"
	shown := values[store]
	if find(store).mayBeSecret(shown) {
		shown = redacted
	}
	for i := range settings {
		name := settings[i].name
		part, ok := strings.CutPrefix(name, store+"_")
		switch {
		case !ok || values[name] == "" || values[store] != "" && c.IdempotencyStore.Addresses == nil && values[store] != "memory": // that has a fault of its own
		case c.IdempotencyStore.Addresses == nil:
			faults = append(faults, fmt.Sprintf("%s is set, but %s is not: Oncegate keeps the ids itself", name, store))
		case strings.HasPrefix(part, "TLS_") && !c.IdempotencyStore.TLS:
			faults = append(faults, fmt.Sprintf("%s is set, but %s=%s is not encrypted: use rediss://", name, store, shown))
		}
	}
	if (values[store+"_TLS_CERT_FILE"] == "") != (values[store+"_TLS_KEY_FILE"] == "") {
		faults = append(faults, store+"_TLS_CERT_FILE and "+store+"_TLS_KEY_FILE: one is set without the other")
	}
	if values[store+"_PASSWORD"] != "" && values[store+"_PASSWORD_FILE"] != "" {
		faults = append(faults, store+"_PASSWORD and "+store+"_PASSWORD_FILE are set: set one of them")
	}
	return faults
}

// inPodVar is set in every container on Kubernetes.
const inPodVar = "KUBERNETES_SERVICE_HOST"

// unnamedStoreFaults refuses an enforced rule in a pod until the user has said where its ids are kept. Pods are replicated and
// replaced, and an Oncegate can't see whether it is the only one. On a plain machine it usually is.
func unnamedStoreFaults(rules Rules, values map[string]string) Faults {
	if values[inPodVar] == "" || values["IDEMPOTENCY_STORE"] != "" || !rules.Enforces() {
		return nil
	}
	return Faults{"on Kubernetes, an enforced rule needs IDEMPOTENCY_STORE, or a repeat that reaches another pod is stored twice: " +
		"name a shared store, such as redis://redis:6379, or write memory if only one pod at a time writes to the rule's topics"}
}

// IsOnLoopback reports whether one of the store's addresses is on loopback.
func (k IDStore) IsOnLoopback() bool {
	return slices.ContainsFunc(k.Addresses, func(a string) bool {
		host, _ := split(Address(a))
		return loopback(host)
	})
}
