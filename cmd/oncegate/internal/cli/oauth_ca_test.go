package cli

import (
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/setup"
	"github.com/oncegate/oncegate/internal/config"
)

// The token endpoint has a CA of its own. The brokers' CAs don't count for it.
func TestCAOfTheTokenEndpoint(t *testing.T) {
	t.Parallel()
	endpoint := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"access_token":"for-%s"}`, req.FormValue("audience"))
	}))
	endpoint.Config.ErrorLog = log.New(io.Discard, "", 0)
	endpoint.StartTLS()
	defer endpoint.Close()
	write := func(text string) string {
		path := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	ca := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: endpoint.Certificate().Raw}))
	other, err := os.ReadFile("../../../../internal/config/certs/testdata/other.pem")
	if err != nil {
		t.Fatal(err)
	}
	inline := strings.NewReplacer("\n", " \\\n").Replace
	const unknown = "name the endpoint's CA in UPSTREAM_SASL_OAUTH_CA_FILE"
	for _, c := range []struct{ options, lines, want string }{
		{`oauth.ssl.truststore.location="` + write(ca) + `" oauth.ssl.truststore.type=PEM oauth.audience=kafka`, "", "for-kafka"},
		{`oauth.ssl.truststore.certificates="` + inline(ca) + `"`, "ssl.truststore.certificates=" + inline(string(other)), "for-"},
		{"", "https.ca.pem=" + inline(ca), "for-"},
		{"", "ssl.truststore.location=" + write(ca), unknown},
		{`oauth.ssl.truststore.certificates="` + inline(string(other)) + `"`, "ssl.truststore.certificates=" + inline(ca), unknown},
		{`oauth.ssl.truststore.location="` + write("text") + `"`, "", "UPSTREAM_SASL_OAUTH_CA_FILE: "},
	} {
		cfg, _, err := config.Load([]string{"UPSTREAM_PROPERTIES_FILE=" + write(fmt.Sprintf(`bootstrap.servers=127.0.0.1:1
security.protocol=SASL_SSL
sasl.mechanism=OAUTHBEARER
sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required \
  oauth.client.id=app oauth.client.secret=hush oauth.token.endpoint.uri="%s/token" %s;
%s
`, endpoint.URL, c.options, c.lines))})
		if err != nil {
			t.Errorf("%.40s: %v", c.options, err)
			continue
		}
		got, _, err := setup.Token(&cfg, zap.NewNop())(t.Context())
		if got != c.want && !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%.40s %.40s: %q, %v", c.options, c.lines, got, err)
		}
		if faults := fileFaults(&cfg, func(string) {}); (len(faults) > 0) != strings.HasSuffix(c.want, ": ") {
			t.Errorf("%.40s: at the start, %v", c.options, faults)
		}
	}
}
