package ddl

import (
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/castfn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan/norm"
)

// otherSessions covers every value of the settings that affect input, and two time zones.
var otherSessions = []struct {
	zone   string
	styles pgtype.Styles
}{
	{"UTC", pgtype.Styles{}},
	{"Asia/Tokyo", pgtype.Styles{Order: pgtype.OrderDMY, Interval: pgtype.IntervalSQL}},
	{"UTC", pgtype.Styles{Order: pgtype.OrderYMD}},
}

// AbsoluteLiteral returns input text for type t that means, in every session and at any time, what
// text means in ctx now. It returns text itself if text already does.
//
// Definitions are stored as SQL and parsed again by the sessions that use them, whereas PostgreSQL
// stores the value of a literal. Without this step, '01/02/2024' or a timestamp without an offset
// would have a different value for each reader.
func AbsoluteLiteral(ctx *fn.Context, text string, t schema.Type) (string, error) {
	if !norm.HasClock(t) && t.Elem().ID != schema.TypeInterval {
		return text, nil
	}
	printer := *ctx
	printer.Styles, printer.Dialect = pgtype.Styles{}, fn.Postgres
	readIn := func(session *fn.Context) (string, error) {
		v, err := textio.ParseText(session, []byte(text), t)
		if err != nil {
			return "", err
		}
		printed, err := castfn.CastValue(&printer, v, schema.Text) // unlike FormatValue, a cast charges for the text
		return string(printed.B), err
	}
	absolute, err := readIn(ctx)
	if err != nil || norm.RelativeTime([]byte(text)) {
		return absolute, err
	}
	for _, s := range otherSessions {
		other := *ctx
		other.Zone, other.Styles = s.zone, s.styles
		if there, err := readIn(&other); err != nil || there != absolute {
			return absolute, nil //nolint:nilerr // another session would reject text
		}
	}
	return text, nil
}
