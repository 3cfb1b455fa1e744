package auditing_test

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/test/kit/secured"
)

const awsKey, awsSecret, awsRegion = "AKIDEXAMPLE", "private", "eu-central-1"

// iamListener stands in for Amazon MSK. A connection reaches the embedded cluster only after a login
// by OAUTHBEARER, with a token that is signed by the AWS key above.
type iamListener struct{ net.Listener }

func (l iamListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return &iamConn{Conn: conn}, err
}

type iamConn struct {
	net.Conn
	loggedIn bool
}

func (c *iamConn) Read(p []byte) (int, error) {
	for !c.loggedIn {
		if err := c.answer(); err != nil {
			c.Close()
			return 0, err
		}
	}
	return c.Conn.Read(p)
}

// answer answers one request of a login.
func (c *iamConn) answer() error {
	var size uint32
	if err := binary.Read(c.Conn, binary.BigEndian, &size); err != nil {
		return err
	}
	frame, err := io.ReadAll(io.LimitReader(c.Conn, int64(size)))
	if err != nil {
		return err
	}
	r := kbin.Reader{Src: frame}
	request := kmsg.RequestForKey(r.Int16())
	request.SetVersion(r.Int16())
	out := kbin.AppendInt32(nil, r.Int32())
	if r.NullableString(); request.IsFlexible() {
		kmsg.SkipTags(&r)
	}
	if err := request.ReadFrom(r.Src); err != nil {
		return err
	}
	response := request.ResponseKind()
	switch a := response.(type) {
	case *kmsg.ApiVersionsResponse:
		for _, key := range []kmsg.Key{kmsg.SASLHandshake, kmsg.SASLAuthenticate} {
			a.ApiKeys = append(a.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: key.Int16(), MaxVersion: 1})
		}
	case *kmsg.SASLHandshakeResponse:
		if a.SupportedMechanisms = []string{"OAUTHBEARER"}; request.(*kmsg.SASLHandshakeRequest).Mechanism != "OAUTHBEARER" {
			a.ErrorCode = kerr.UnsupportedSaslMechanism.Code
		}
	case *kmsg.SASLAuthenticateResponse:
		if c.loggedIn = isSigned(string(request.(*kmsg.SASLAuthenticateRequest).SASLAuthBytes)); !c.loggedIn {
			a.ErrorCode = kerr.SaslAuthenticationFailed.Code
		}
	default:
		return errors.New("no login")
	}
	_, err = c.Write(kbin.AppendBytes(nil, response.AppendTo(out)))
	return err
}

// isSigned checks the token in a message of OAUTHBEARER. It is a URL with AWS Signature Version 4.
func isSigned(message string) bool {
	_, token, _ := strings.Cut(strings.TrimRight(message, "\x01"), "auth=Bearer ")
	text, _ := base64.RawURLEncoding.DecodeString(token)
	u, err := url.Parse(string(text))
	if err != nil {
		return false
	}
	query := u.Query()
	signature, at := query.Get("X-Amz-Signature"), query.Get("X-Amz-Date")
	query.Del("X-Amz-Signature")
	query.Del("User-Agent")
	day, _, _ := strings.Cut(at, "T")
	scope := day + "/" + awsRegion + "/kafka-cluster/aws4_request"
	request := fmt.Sprintf("GET\n/\n%s\nhost:kafka.%s.amazonaws.com\n\nhost\n%x", query.Encode(), awsRegion, sha256.Sum256(nil))
	key := []byte("AWS4" + awsSecret)
	for _, part := range append(strings.Split(scope, "/"), fmt.Sprintf("AWS4-HMAC-SHA256\n%s\n%s\n%x", at, scope, sha256.Sum256([]byte(request)))) {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(part))
		key = mac.Sum(nil)
	}
	return signature == fmt.Sprintf("%x", key) && query.Get("Action") == "kafka-cluster:Connect" && query.Get("X-Amz-Credential") == awsKey+"/"+scope
}

// setForAWS also sets the variables of the process, where the AWS SDK reads them.
func setForAWS(t *testing.T, variables ...string) {
	clitest.Set(t, variables...)
	for _, variable := range variables {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}
}

func TestAuditLogsInWithMSKIAM(t *testing.T) {
	ca := secured.NewAuthority(t)
	k, _ := clitest.Cluster(t, kfake.ListenFn(func(network, addr string) (net.Listener, error) {
		l, err := tls.Listen(network, addr, ca.Server(t))
		return iamListener{l}, err
	}))
	setForAWS(t, "AWS_EC2_METADATA_DISABLED=true", "AWS_CONFIG_FILE=/nowhere", "AWS_SHARED_CREDENTIALS_FILE=/nowhere", "AWS_PROFILE=", "AWS_SESSION_TOKEN=",
		"AWS_ACCESS_KEY_ID="+awsKey, "AWS_SECRET_ACCESS_KEY="+awsSecret, "AWS_REGION="+awsRegion)
	variables := func(more ...string) []string {
		return append([]string{"UPSTREAM_TLS=on", "UPSTREAM_TLS_CA_FILE=" + ca.CAFile(), "UPSTREAM_SASL_MECHANISM=AWS_MSK_IAM"}, more...)
	}
	properties := clitest.FileWith(t, `security.protocol=SASL_SSL
sasl.mechanism=AWS_MSK_IAM
sasl.jaas.config=software.amazon.msk.auth.iam.IAMLoginModule required;
sasl.client.callback.handler.class=software.amazon.msk.auth.iam.IAMClientCallbackHandler
ssl.truststore.type=PEM
ssl.truststore.location=`+ca.CAFile())
	for name, c := range map[string]struct {
		settings, flags []string
		code            int
		says            string
	}{
		"variables":      {variables(), nil, 0, "topic orders: records: 0,"},
		"properties":     {nil, []string{"--command-config", properties}, 0, "topic orders: records: 0,"},
		"another key":    {variables("AWS_SECRET_ACCESS_KEY=private2"), nil, 2, "kafka-cluster:Connect"},
		"another region": {variables("UPSTREAM_SASL_AWS_REGION=us-east-1"), nil, 2, "check UPSTREAM_SASL_AWS_REGION"},
		"no login":       {variables()[:2], nil, 2, "Kafka asks for a login (OAUTHBEARER)"},
	} {
		t.Run(name, func(t *testing.T) {
			setForAWS(t, c.settings...)
			run := clitest.Audit(t, append(c.flags, "--brokers", k.ListenAddrs()[0], "--topic", "orders")...)
			if all := run.Stdout + run.Stderr; run.Code != c.code || !strings.Contains(all, c.says) || strings.Contains(all, awsSecret) {
				t.Errorf("exit code %d, want %d and %q:\n%s", run.Code, c.code, c.says, all)
			}
		})
	}
}
