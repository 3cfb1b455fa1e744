package egress

import (
	"fmt"
	"net/http"
	"testing"
)

func TestProxy(t *testing.T) {
	t.Setenv("NO_PROXY", "near.test")
	t.Setenv("HTTP_PROXY", "http://proxy.test:3128")
	for _, c := range []struct{ proxy, url, want string }{
		{"http://proxy.test:3128", "https://far.test", "http://proxy.test:3128 <nil>"},
		{"http://proxy.test:3128", "https://near.test", "<nil> <nil>"},
		{"http://proxy.test:3128", "http://far.test", "<nil> <nil>"},
		{"http://proxy.test:3128\r", "https://far.test", "<nil> " + errUnreadable.Error()},
		{"http://me:100%@proxy.test", "https://far.test", "<nil> " + errUnreadable.Error()},
		{"http://me:100%@proxy.test", "https://near.test", "<nil> <nil>"},
	} {
		t.Setenv("HTTPS_PROXY", c.proxy)
		req, _ := http.NewRequest(http.MethodGet, c.url, nil)
		if proxy, err := Proxy(req); fmt.Sprintf("%v %v", proxy, err) != c.want {
			t.Errorf("%q, %s: %v, %v", c.proxy, c.url, proxy, err)
		}
	}
}
