package node

import (
	"fmt"
	"strings"
	"testing"
)

// BenchmarkDDLInTransaction runs a migration in one transaction and, for comparison, with a commit per statement.
func BenchmarkDDLInTransaction(b *testing.B) {
	const createTable = "CREATE TABLE t# (id int PRIMARY KEY, name text NOT NULL, at timestamptz, amount numeric(12, 2))"
	for _, c := range []struct {
		name, statement string
		count           int
	}{
		{"tables", createTable, 250},
		{"tables", createTable, 1000},
		{"views", "CREATE VIEW v# AS SELECT id + # AS n FROM t", 1000},
		{"columns", "ALTER TABLE t ADD c# int", 150},
	} {
		for _, begin := range []string{"BEGIN", "SELECT 1"} {
			b.Run(fmt.Sprintf("%s=%d/transaction=%t", c.name, c.count, begin == "BEGIN"), func(b *testing.B) {
				b.ReportAllocs()
				for range b.N {
					b.StopTimer()
					n := start(b, testConfig(b))
					conn := connect(b, n)
					run(b, conn, "CREATE TABLE t (id int)", begin)
					b.StartTimer()
					for i := range c.count {
						run(b, conn, strings.ReplaceAll(c.statement, "#", fmt.Sprint(i)))
					}
					run(b, conn, "COMMIT")
				}
			})
		}
	}
}
