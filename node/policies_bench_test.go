package node

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// BenchmarkPolicies compares row-level security with the equivalent explicit predicate, and
// planning for a user among 1,000 roles and 10,000 grants with planning for an administrator. It
// reports medians.
func BenchmarkPolicies(b *testing.B) {
	n := startSecuredNode(b, nil)
	admin := login(b, n, "admin")
	run(b, admin, "CREATE TABLE t AS SELECT i AS id, 'tenant ' || i % 4 AS tenant, i % 1000 AS k, i % 97 AS v FROM generate_series(1, 4000000) i",
		"CREATE TABLE members AS SELECT 'ann' AS who, 'tenant 1' AS tenant", "CREATE TABLE small AS SELECT 1 AS a",
		"CREATE USER ann PASSWORD '"+testPassword+"'", "ALTER ROLE ann SET attribute.tenant = 'tenant 1'", "GRANT SELECT ON t, members, small TO ann",
		"ALTER TABLE t ENABLE ROW LEVEL SECURITY", "CREATE POLICY own ON t USING (true)", "SET result_cache = off")
	ann := login(b, n, "ann")
	run(b, ann, "SET result_cache = off")
	turns := func(b *testing.B, text func(i int) (guarded, plain string)) {
		var took [2][]time.Duration
		for i := 0; b.Loop(); i++ {
			guarded, plain := text(i)
			for turn := range 2 {
				who, begun := (i+turn)%2, time.Now() // alternate the run order
				if who == 0 {
					run(b, ann, guarded)
				} else {
					run(b, admin, plain)
				}
				took[who] = append(took[who], time.Since(begun))
			}
		}
		for who, unit := range []string{"µs/guarded", "µs/plain"} {
			slices.Sort(took[who])
			b.ReportMetric(float64(took[who][b.N/2].Microseconds()), unit)
		}
	}
	for _, c := range []struct{ name, policy, written, where string }{
		{"attribute", "tenant = user_attribute('tenant')", "tenant = 'tenant 1'", "v < 50"},
		{"attribute and a division", "tenant = user_attribute('tenant')", "tenant = 'tenant 1'", "v / 2 < 25"},
		{"attribute and two columns that may overflow", "tenant = user_attribute('tenant')", "tenant = 'tenant 1'", "v + k < 500"},
		{"subquery", "tenant IN (SELECT tenant FROM members WHERE who = current_user)", "tenant IN (SELECT tenant FROM members WHERE who = 'ann')", "v < 50"},
		{"subquery and a division", "tenant IN (SELECT tenant FROM members WHERE who = current_user)",
			"tenant IN (SELECT tenant FROM members WHERE who = 'ann')", "v / 2 < 25"},
	} {
		run(b, admin, "ALTER POLICY own ON t USING ("+c.policy+")")
		b.Run(c.name, func(b *testing.B) {
			const sql = "SELECT k, sum(v) FROM t WHERE %s GROUP BY k ORDER BY 2 DESC, 1 LIMIT 10"
			turns(b, func(int) (string, string) {
				return fmt.Sprintf(sql, c.where), fmt.Sprintf(sql, c.where+" AND "+c.written)
			})
		})
	}
	var roles, made []string
	for i := range 1000 {
		roles, made = append(roles, fmt.Sprint("r", i)), append(made, fmt.Sprintf(`{"source": "s", "document": {"roleName": "r%d"}}`, i))
	}
	if status, body := callAs(b, n, "controller-addr", "admin", "POST /v1/apply", `{"documents": [`+strings.Join(made, ",")+`]}`); status != 200 {
		b.Fatal(body)
	}
	for i := range 9 {
		run(b, admin, fmt.Sprintf("CREATE TABLE more%d (a int)", i))
	}
	run(b, admin, "GRANT SELECT ON ALL TABLES IN SCHEMA public TO "+strings.Join(roles, ", "), "GRANT "+strings.Join(roles[:20], ", ")+" TO ann")
	b.Run("planning", func(b *testing.B) {
		turns(b, func(i int) (string, string) {
			sql := fmt.Sprintf("SELECT a AS c%d FROM small WHERE false", i)
			return sql, sql
		})
	})
}
