//go:build integration

package deploytest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"
)

// stream is the name of the Kinesis stream in AWS's sample for Apache Pinot.
const stream = "pinot-stream"

type order struct {
	user, price                   int
	department, product, campaign string
	at                            string
}

// sample produces records like the generator of the AWS sample, and tracks the expected dashboard
// results.
type sample struct {
	t      *testing.T
	cloud  *cloud
	rng    *rand.Rand
	orders []order
}

func (s *sample) kinesis(operation string, args map[string]any) {
	args["StreamName"] = stream
	raw, _ := json.Marshal(args)
	r, w := httptest.NewRequest("POST", "/", bytes.NewReader(raw)), httptest.NewRecorder()
	r.Header.Set("X-Amz-Target", "Kinesis_20131202."+operation)
	if s.cloud.kinesis.ServeHTTP(w, r); w.Code != 200 {
		s.t.Fatalf("%s: %s", operation, w.Body)
	}
}

// put produces n orders. Each record spans several lines, and its timestamp uses a 12-hour clock
// without AM or PM.
func (s *sample) put(n int) {
	pick := func(from ...string) string { return from[s.rng.IntN(len(from))] }
	for range n {
		o := order{user: 1 + s.rng.IntN(100), price: 10 + s.rng.IntN(141), product: pick("Lamp", "Chair", "Hat", "Hat"),
			department: pick(strings.Fields("Baby Beauty Books Games Garden Health Home Kids Music Shoes Tools Toys")...),
			campaign:   pick("BlackFriday", "10Percent", "NONE"),
			at:         time.Now().UTC().Add(-time.Duration(s.rng.IntN(300)) * time.Second).Format("2006-01-02 03:04:05")}
		s.orders = append(s.orders, o)
		s.putRecord(fmt.Sprintf(`{
"userID" : "%d",
"productName" : "Sleek %s",
"color" : "teal",
"department" : %q,
"product" : %[2]q,
"campaign" : %[4]q,
"price" : %d,
"creationTimestamp" : %q
}`, o.user, o.product, o.department, o.campaign, o.price, o.at))
	}
}

func (s *sample) putRecord(text string) {
	s.kinesis("PutRecord", map[string]any{"Data": []byte(text), "PartitionKey": fmt.Sprint(s.rng.Int())})
}

// group aggregates the orders with one GROUP BY key.
type group struct {
	key        string
	n, revenue int
	users      map[int]bool
}

func (s *sample) by(key func(order) string) []*group {
	groups := map[string]*group{}
	for _, o := range s.orders {
		g := cmp.Or(groups[key(o)], &group{key: key(o), users: map[int]bool{}})
		g.n, g.revenue, g.users[o.user], groups[g.key] = g.n+1, g.revenue+o.price, true, g
	}
	return slices.SortedFunc(maps.Values(groups), func(a, b *group) int { return strings.Compare(a.key, b.key) })
}

func lines[T any](all []T, line func(T) string) string {
	var out []string
	for _, v := range all {
		out = append(out, line(v))
	}
	return strings.Join(out, "\n")
}

// dashboard maps each query of the sample's dashboard to its expected result.
func (s *sample) dashboard() map[string]string {
	departments := s.by(func(o order) string { return o.department })
	slices.SortStableFunc(departments, func(a, b *group) int { return b.revenue - a.revenue })
	own := slices.DeleteFunc(slices.Clone(s.orders), func(o order) bool { return o.user != 7 })
	slices.SortFunc(own, func(a, b order) int { return cmp.Or(strings.Compare(b.at, a.at), a.price-b.price) })
	many := len(s.orders) / 3
	return map[string]string{
		`SELECT department, sum(price), count(*) FROM kinesisTable GROUP BY department ORDER BY 2 DESC, 1 LIMIT 10`: lines(departments[:10],
			func(g *group) string { return fmt.Sprint(g.key, " ", g.revenue, g.n) }),
		`SELECT campaign, count(DISTINCT userID) FROM kinesisTable GROUP BY campaign ORDER BY 1`: lines(s.by(func(o order) string { return o.campaign }),
			func(g *group) string { return fmt.Sprint(g.key, " ", len(g.users)) }),
		`SELECT left(creationTimestamp, 16), campaign, sum(price) FROM kinesisTable GROUP BY 1, 2 ORDER BY 1, 2 LIMIT 1000`: lines(
			s.by(func(o order) string { return o.at[:16] + " " + o.campaign }), func(g *group) string { return fmt.Sprint(g.key, " ", g.revenue) }),
		fmt.Sprintf(`SELECT product, floor(avg(price)) FROM kinesisTable GROUP BY product HAVING count(*) > %d ORDER BY 1`, many): lines(
			slices.DeleteFunc(s.by(func(o order) string { return o.product }), func(g *group) bool { return g.n <= many }),
			func(g *group) string { return fmt.Sprint(g.key, " ", g.revenue/g.n) }),
		`SELECT creationTimestamp, price FROM kinesisTable WHERE userID = '7' ORDER BY 1 DESC, 2 LIMIT 50`: lines(own[:min(50, len(own))],
			func(o order) string { return fmt.Sprint(o.at, " ", o.price) }),
	}
}

// check waits until a broker counts all orders. Every result must then be correct without retries,
// over both the PostgreSQL protocol and Pinot's HTTP API.
func (s *sample) check(when string, broker *host) {
	s.t.Helper()
	began := time.Now()
	broker.awaitResult("require", "SELECT count(*) FROM kinesisTable", fmt.Sprint(len(s.orders)))
	s.t.Logf("%s: %d orders are counted after %s", when, len(s.orders), time.Since(began).Round(time.Millisecond))
	for sql, want := range s.dashboard() {
		if got, err := broker.query("require", sql); err != nil || got != want {
			s.t.Errorf("%s: %s: %v\n%s\nwant\n%s", when, sql, err, got, want)
		}
		text, err := broker.call("POST", "/query/sql", fmt.Sprintf(`{"sql":%q}`, sql))
		must(s.t, err)
		if got := lines(parseJSON(s.t, text).at("resultTable/rows").list(), func(row tree) string { return strings.Join(row.texts(), " ") }); got != want {
			s.t.Errorf("%s: %s by HTTP:\n%s\nwant\n%s", when, sql, text, want)
		}
	}
}
