package session

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
	"time"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// callerIDSetting is the name under which current_setting returns Session.callerID. SET cannot override it.
const callerIDSetting = "alluvium.caller_id"

// callerID identifies the owner of the session's entries in the query log. A user name would not
// suffice: tenants can share a token subject, a token with row filters has its creator's name, and the
// name of a dropped user can be reused.
func (s *Session) callerID() string {
	identity := []byte(s.opt.User)
	if p := s.opt.Principal; p != nil {
		identity = fmt.Appendf(nil, "%s %q", p.StableID(), p.Filters)
	}
	sum := sha256.Sum256(identity)
	return hex.EncodeToString(sum[:16])
}

// logEntry is the outcome of a statement, for the query log.
type logEntry struct {
	statement *stmt.Prepared // nil after a syntax error
	id        string
	start     time.Time
	rows      int64
	stats     leaf.Stats
	// hidesData is true if the scan counts would reveal how many rows row-level security hides.
	hidesData bool
	cached    bool // served from the cache of endpoint responses
	err       error
}

// addToQueryLog logs a statement that has just ended, if the query log is enabled.
func (s *Session) addToQueryLog(e *logEntry) {
	if s.opt.internal || !s.eng.logsQueries() {
		return
	}
	if !s.eng.log.add(s.appendLogEntry(make([]byte, 0, 1024), e)) {
		s.eng.metrics.logDropped.Inc()
	}
}

// copyEscaper escapes a value for the text format of COPY, which cannot hold a zero byte.
var copyEscaper = strings.NewReplacer(`\`, `\\`, "\t", `\t`, "\n", `\n`, "\r", `\r`, "\x00", "\uFFFD")

// appendLogEntry appends a row for copyQueryLog, in which an empty value is NULL. The row must be valid
// whatever the client has sent, because one invalid row fails the whole write. Error messages are left
// out, because they can quote constants and rows.
func (s *Session) appendLogEntry(b []byte, e *logEntry) []byte {
	tenant, _ := s.authz.Identity().Session.Attribute("tenant")
	sqlstate := ""
	if e.err != nil {
		sqlstate = sqlerr.Code(e.err)
	}
	for _, text := range []string{
		s.opt.User, syntax.Clip(tenant), s.endpoint, loggedStatement(e.statement, sqlstate), sqlstate, s.eng.cfg.BrokerID, e.id, s.callerID(),
	} {
		b = append(append(b, copyEscaper.Replace(strings.ToValidUTF8(text, "\uFFFD"))...), '\t')
	}
	b = e.start.UTC().AppendFormat(b, time.RFC3339Nano)
	b = strconv.AppendBool(append(b, '\t'), e.cached)
	for _, d := range []time.Duration{s.eng.now().Sub(e.start), e.stats.Work} {
		b = strconv.AppendFloat(append(b, '\t'), float64(d.Microseconds())/1000, 'f', -1, 64)
	}
	b = strconv.AppendInt(append(b, '\t'), e.rows, 10)
	for _, n := range []int64{e.stats.EntriesScannedInFilter + e.stats.EntriesScannedPostFilter, e.stats.PeakBytes} {
		if b = append(b, '\t'); !e.hidesData {
			b = strconv.AppendInt(b, n, 10)
		}
	}
	return append(b, '\n')
}

// loggedStatement returns the fingerprint of a query or a write, and only the name of any other
// statement. Those can have options, whose values need no quotes and would remain in a fingerprint.
func loggedStatement(p *stmt.Prepared, sqlstate string) string {
	switch {
	case p == nil:
		return ""
	case p.Parsed.Command != nil:
		return p.Parsed.Command.Name
	}
	switch s := p.Parsed; s.Node.GetNode().(type) {
	case *pg.Node_SelectStmt, *pg.Node_InsertStmt, *pg.Node_UpdateStmt, *pg.Node_DeleteStmt, *pg.Node_MergeStmt:
		// An unknown column in double quotes is often a string constant with the wrong quotes.
		if len(s.Options) > 0 || sqlstate == sqlerr.UndefinedColumn && strings.Contains(s.Text, `"`) {
			break
		}
		if s.Pattern == "" && (s.Offset > 0 || strings.Trim(s.Text[s.End:], "; \r\n") != "") {
			return syntax.ShapeOf(s.Text[s.Offset:s.End]) // leave out the other statements of a script
		}
		return p.Shape()
	}
	name, _, _ := strings.Cut(actionOf(p.Parsed), "=") // SET name=value needs no spaces
	return name
}
