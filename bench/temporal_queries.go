package bench

import (
	"strings"
	"text/template"
)

// temporalQuery holds the SQL of one query for each engine, as templates over temporalParams.
type temporalQuery struct {
	Name, Wanted string
	// Own is the SQL for Alluvium. Events is the equivalent SQL for engines that store the history
	// as a plain table of change events. Overrides replaces Events for individual engines, by
	// engine name.
	Own, Events string
	Overrides   map[string]string
}

// eventsThen is an SQL fragment that selects the events that had been written as of a given commit
// and are valid on a given day.
const eventsThen = "FROM ev WHERE c <= {{.Commit}} AND vf <= DATE '{{.Day}}' AND vt > DATE '{{.Day}}'"

var temporalQueries = []temporalQuery{
	{
		Name: "(a) current point lookup", Wanted: "1",
		Own:    "SELECT * FROM px FOR VALID_TIME AS OF DATE '{{.Day}}' WHERE instrument = {{.Instrument}}",
		Events: "SELECT * FROM ev WHERE instrument = {{.Instrument}} AND vf <= DATE '{{.Day}}' AND vt > DATE '{{.Day}}' ORDER BY seq DESC LIMIT 1",
	}, {
		Name: "(b) point lookup as of a commit", Wanted: "1",
		Own:    "SELECT * FROM px FOR SYSTEM_TIME AS OF VERSION {{.Commit}} FOR VALID_TIME AS OF DATE '{{.Day}}' WHERE instrument = {{.Instrument}}",
		Events: "SELECT * " + eventsThen + " AND instrument = {{.Instrument}} ORDER BY seq DESC LIMIT 1",
	}, {
		Name:   "(c) aggregate as of a commit and a day",
		Wanted: "10",
		Own:    "SELECT currency, count(*), sum(price * volume) FROM px FOR SYSTEM_TIME AS OF VERSION {{.Commit}} FOR VALID_TIME AS OF DATE '{{.Day}}' GROUP BY currency",
		Events: "SELECT currency, count(*), sum(price * volume) FROM (SELECT arg_max(currency, seq) AS currency, arg_max(price, seq) AS price, arg_max(volume, seq) AS volume " +
			eventsThen + " GROUP BY instrument) AS s GROUP BY currency",
		Overrides: map[string]string{
			"PostgreSQL": "SELECT currency, count(*), sum(price * volume) FROM (SELECT DISTINCT ON (instrument) currency, price, volume " +
				eventsThen +
				" ORDER BY instrument, seq DESC) AS s GROUP BY currency",
		},
	}, {
		Name: "(d) history of an instrument", Wanted: "2",
		Own:    "SELECT vf, vt, price, _sys_from, _sys_to FROM px FOR SYSTEM_TIME ALL WHERE instrument = {{.Instrument}}",
		Events: "SELECT * FROM ev WHERE instrument = {{.Instrument}} ORDER BY seq",
	}, {
		// Alluvium does more work here. The other engines compare the prices of a single day,
		// whereas DIFF compares all days and also reports the commits.
		Name: "(e) diff of a commit with 1,000 changes", Wanted: "10",
		Own: "SELECT * FROM DIFF(px, VERSION {{.Before}}, VERSION {{.Last}})",
		Events: "SELECT * FROM (SELECT instrument, arg_max(price, seq) FILTER (WHERE c < {{.Last}}) AS was, arg_max(price, seq) AS later FROM ev" +
			" WHERE instrument IN (SELECT instrument FROM ev WHERE c = {{.Last}}) AND vf <= DATE '{{.Day}}' AND vt > DATE '{{.Day}}' GROUP BY instrument) AS s WHERE was <> later",
		Overrides: map[string]string{
			"PostgreSQL": "SELECT * FROM (SELECT instrument, (array_agg(price ORDER BY seq DESC) FILTER (WHERE c < {{.Last}}))[1] AS was, (array_agg(price ORDER BY seq DESC))[1] AS later FROM ev" +
				" WHERE instrument IN (SELECT instrument FROM ev WHERE c = {{.Last}}) AND vf <= DATE '{{.Day}}' AND vt > DATE '{{.Day}}' GROUP BY instrument) AS s WHERE was <> later",
		},
	}, {
		Name: "(f) as-of join of 200,000 rows on valid time", Wanted: "200",
		Own: "SELECT count(*), sum(p.price) FROM probes AS t ASOF JOIN px AS p ON t.instrument = p.instrument AND t.day WITHIN p.VALID_TIME",
		Events: "SELECT count(*), sum(price) FROM (SELECT arg_max(e.price, e.seq) AS price FROM probes AS t JOIN ev AS e ON t.instrument = e.instrument" +
			" WHERE e.vf <= t.day AND e.vt > t.day GROUP BY t.id) AS s",
		Overrides: map[string]string{"PostgreSQL": "SELECT count(*), sum(price) FROM probes AS t CROSS JOIN LATERAL" +
			" (SELECT price FROM ev AS e WHERE t.instrument = e.instrument AND e.vf <= t.day AND e.vt > t.day ORDER BY seq DESC LIMIT 1) AS s"},
	}, {
		Name:   "(g) as-of join of 200,000 rows on valid and system time",
		Wanted: "200",
		Own:    "SELECT count(*), sum(p.price) FROM probes AS t ASOF JOIN px AS p ON t.instrument = p.instrument AND t.day WITHIN p.VALID_TIME FOR SYSTEM_TIME AS OF VERSION (t.known_at)",
		Events: "SELECT count(*), sum(price) FROM (SELECT arg_max(e.price, e.seq) AS price FROM probes AS t JOIN ev AS e ON t.instrument = e.instrument" +
			" WHERE e.vf <= t.day AND e.vt > t.day AND e.c <= t.known_at GROUP BY t.id) AS s",
		Overrides: map[string]string{"PostgreSQL": "SELECT count(*), sum(price) FROM probes AS t CROSS JOIN LATERAL" +
			" (SELECT price FROM ev AS e WHERE t.instrument = e.instrument AND e.vf <= t.day AND e.vt > t.day AND e.c <= t.known_at ORDER BY seq DESC LIMIT 1) AS s"},
	},
}

// sqlFor renders the query for an engine.
func (q *temporalQuery) sqlFor(store string, m *temporalParams) (string, error) {
	text := q.Events
	if own, ok := q.Overrides[store]; ok {
		text = own
	} else if store == "Alluvium" {
		text = q.Own
	}
	if store == "ClickHouse" {
		text = strings.ReplaceAll(text, "arg_max(", "argMax(")
	}
	t, err := template.New("").Parse(text)
	if err != nil {
		return "", err
	}
	var b strings.Builder
	err = t.Execute(&b, m)
	return b.String(), err
}
