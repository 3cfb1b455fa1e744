package properties

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/oncegate/oncegate/internal/config/input"
)

const tls = "UPSTREAM_TLS_"

var (
	caFiles   = []string{"ssl.truststore.location", "ssl.ca.location"}
	certFiles = []string{"ssl.keystore.location", "ssl.certificate.location"}

	tlsProperty = regexp.MustCompile(`^(ssl|enable\.ssl)\.`)
	// These choose among a library's implementations, or only brokers read them.
	harmlessTLS = regexp.MustCompile(`^ssl\.((key|trust)manager\.algorithm|secure\.random\.implementation|providers|ca\.certificate\.stores|client\.auth|principal\.mapping\.rules)$`)
	// With these values, Java does what it does without the property.
	javaDefaults = map[string]string{"ssl.provider": "SunJSSE", "ssl.engine.factory.class": "org.apache.kafka.common.security.ssl.DefaultSslEngineFactory"}
)

// tls translates the properties of TLS.
func (r *reader) tls() {
	r.trust()
	r.identity()
	r.versions()
	const identification = "ssl.endpoint.identification.algorithm"
	_, isSet := r.file[identification]
	how, _ := r.take(identification)
	switch {
	case !isSet, strings.EqualFold(how, "https"):
	case input.Unquote(how) == "", strings.EqualFold(how, "none"):
		r.set(tls+"VERIFY", "chain", identification, tls+"SERVER_NAME")
	case !r.has(tls + "VERIFY"):
		r.refuse("%s must be https, none or empty", identification)
	}
	verify, from := r.take("enable.ssl.certificate.verification")
	if verify != "" && !r.has(tls+"CA_FILE") {
		if on, _ := input.Switch(verify); !on {
			r.refuse("%s is not true, but Oncegate always checks the brokers' certificates: name their CA in UPSTREAM_TLS_CA_FILE", from)
		}
	}
	for name, usual := range javaDefaults {
		if r.file[name] == usual {
			r.take(name)
		}
	}
	r.refuseRest(tlsProperty, harmlessTLS)
}

// trust translates the CAs.
func (r *reader) trust() {
	r.storeType("ssl.truststore.type", tls+"CA_FILE")
	path, from := r.location(InlineCA, caFiles...)
	if info, err := os.Stat(path); err == nil && info.IsDir() && exists(filepath.Join(path, "ca-certificates.crt")) {
		path = filepath.Join(path, "ca-certificates.crt") // the bundle of all that is in the folder
	}
	if path != "probe" { // librdkafka's word for the system's
		r.setPath(tls+"CA_FILE", path, from)
	}
	password, from := r.take("ssl.truststore.password")
	if r.value(tls+"CA_FILE") != "" {
		r.set(tls+"CA_PASSWORD", password, from)
	}
}

// identity translates the client's certificate and key.
func (r *reader) identity() {
	r.storeType("ssl.keystore.type", tls+"CERT_FILE")
	path, from := r.location(InlineChain, certFiles...)
	r.setPath(tls+"CERT_FILE", path, from)
	path, from = r.location(InlineKey, "ssl.keystore.location", "ssl.key.location")
	r.setPath(tls+"KEY_FILE", path, from)
	key, keyFrom := r.take("ssl.key.password")
	store, storeFrom := r.take("ssl.keystore.password")
	if r.value(tls+"KEY_FILE") != "" {
		r.set(tls+"KEY_PASSWORD", key, keyFrom)
		if key != "" || !r.has(tls+"KEY_PASSWORD", tls+"KEY_PASSWORD_FILE") { // otherwise it is also the private key's password, which a variable overrides
			r.set(tls+"STORE_PASSWORD", store, storeFrom)
		}
	}
}

// location returns the file that one of the properties names. For PEM text in a property, that is
// the file of the properties itself: package certs finds it there.
func (r *reader) location(inline []string, names ...string) (path, from string) {
	path, from = r.take(slices.Concat(inline, names)...)
	if !slices.Contains(inline, from) {
		return path, from
	}
	if !strings.Contains(path, "-----END ") {
		r.refuse(`%s is not a whole PEM text, from -----BEGIN to -----END: end each of its lines but the last with \`, from)
	}
	return r.path, from
}

// storeType refuses stores that are not files of a known format. The format itself is detected from
// the content.
func (r *reader) storeType(property, setting string) {
	kind, _ := r.take(property)
	if !isStoreType(kind) && !r.has(setting) {
		r.refuse("%s must be JKS, PKCS12 or PEM: convert the store with keytool -importkeystore -deststoretype PKCS12", property)
	}
}

func isStoreType(kind string) bool {
	_, err := input.Word(kind, "JKS", "PKCS12", "P12", "PEM")
	return kind == "" || err == nil
}

// versions translates the versions of TLS. The newest that both sides know is always allowed.
func (r *reader) versions() {
	newest, from := r.take("ssl.protocol")
	allowed, allowedFrom := r.take("ssl.enabled.protocols")
	allows := func(version string) bool { return strings.Contains(strings.ToLower(allowed), version) }
	switch {
	case r.has(tls + "MIN_VERSION"):
	case slices.Contains([]string{"tlsv1", "tlsv1.1", "sslv2", "sslv3"}, strings.ToLower(newest)):
		r.refuse("%s is older than TLSv1.2, the oldest version that Oncegate speaks", from)
	case allowed == "", allows("tlsv1.2"):
	case allows("tlsv1.3"):
		r.set(tls+"MIN_VERSION", "1.3", allowedFrom)
	default:
		r.refuse("%s has neither TLSv1.2 nor TLSv1.3, the versions that Oncegate speaks", allowedFrom)
	}
}
