package node

import (
	"crypto/tls"
	"fmt"
	"net/url"
	"testing"
)

// TLS adds the most wrappers between net/http and the socket.
func TestHTTPQueryEndsWhenItsClientLeavesAfterAnotherByte(t *testing.T) {
	t.Parallel()
	p := newPKI(t)
	n := startSecuredNode(t, func(c *Config) { c.ClusterCerts = p.roles() })
	admin := dial(t, "postgres://"+url.UserPassword("admin", testPassword).String()+"@"+n.Addr("pg-addr")+"/alluvium?sslmode=require")
	client, err := tls.Dial("tcp", n.Addr("broker-addr"), p.client(""))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	const body = `{"sql": "SELECT pg_sleep(500)"}`
	fmt.Fprintf(client, "POST /v1/query HTTP/1.1\r\nHost: 127.0.0.1\r\nAuthorization: Bearer %s\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s",
		testSecret, len(body), body)
	const running = "SELECT count(*) FROM pg_stat_activity WHERE state = 'active' AND query LIKE 'SELECT pg_sleep%'"
	awaitAnswer(t, admin, running, "1")
	fmt.Fprint(client, "P")
	client.Close()
	awaitAnswer(t, admin, running, "0")
}
