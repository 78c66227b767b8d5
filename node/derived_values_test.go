package node

import "testing"

// The key dictionary of a temporal table holds 1.5 for 1.50, and 0 for -0.
func TestTemporalKeyPredicatesSeeStoredValues(t *testing.T) {
	conn := connect(t, sharedNode(t))
	script(t, conn, "CREATE TABLE scaled_keys (k numeric(30,2), f float8, vf date, vt date, KEY (k, f), PERIOD FOR VALID_TIME (vf, vt)) WITH SYSTEM VERSIONING",
		"INSERT INTO scaled_keys VALUES (1.50, '-0', '2024-01-01', NULL), (7, 7, '2024-01-01', NULL)")
	for _, cond := range []string{"k::text = '1.50'", "k::text LIKE '%.50'", "f::text = '-0'", "k < 2", "f <= 0 OR f IS NULL"} {
		expectAnswer(t, conn, "SELECT count(*) FROM scaled_keys WHERE "+cond, "1")
	}
	script(t, conn, "DROP TABLE scaled_keys")
}

func TestCachedPlansReadTheClock(t *testing.T) {
	conn := connect(t, sharedNode(t))
	for _, typ := range []string{"time", "timetz", "timestamp", "timestamptz"} {
		for range 3 {
			expectAnswer(t, conn, "SELECT ('now'::"+typ+" = now()::"+typ+")::int", "1")
		}
	}
}

func TestAggregatesReturnValuesOfTheirOwnGroup(t *testing.T) {
	conn := connect(t, sharedNode(t))
	script(t, conn, "CREATE TABLE variants (g int, iv interval, n numeric)",
		"INSERT INTO variants VALUES (1, '1 mon', 1.0), (2, '30 days', 1.000), (2, '30 days', 1.000)")
	for call, want := range map[string]string{
		"array_agg(DISTINCT iv)":                         `{"1 mon"}, {"30 days"}`,
		"sum(DISTINCT n)":                                "1.0, 1.000",
		"mode() WITHIN GROUP (ORDER BY iv)":              "1 mon, 30 days",
		"percentile_disc(0.5) WITHIN GROUP (ORDER BY n)": "1.0, 1.000",
	} {
		expectAnswer(t, conn, "SELECT ("+call+")::text FROM variants GROUP BY g ORDER BY g", want)
	}
	script(t, conn, "DROP TABLE variants")
}
