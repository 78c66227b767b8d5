package settings

import (
	"hash/maphash"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/optrule"
)

// Parsed holds the settings that every statement needs, in parsed form. Callers must not modify it.
type Parsed struct {
	Application, Zone, SearchPath string
	Timeout                       time.Duration // statement_timeout; 0 means none
	Idle                          time.Duration // idle_session_timeout; 0 means none
	MaxStaleness                  time.Duration // max_staleness; 0 means none
	Escapes                       bool          // standard_conforming_strings is off
	MinSeverity                   int           // client_min_messages, as an index into Severities
	MemoryLimit                   int64         // memory_limit; 0 means none
	AllowPartial, LeafJoins       bool
	ReadOnly                      bool // transaction_read_only
	Serializable                  bool // transaction_isolation is "serializable"
	KeepSubqueries                bool
	ExactFloatSums                bool // float_sum is "exact"
	DisabledRules                 optrule.Set
	Exchange                      string // whether servers shuffle rows among themselves: auto, on or off
	Consistency                   string // read_consistency
	Snapshot, SystemTimeText      string // the unparsed values of snapshot and system_time
	// SystemTime and ValidTime are the parsed settings of the same names. A nil SystemTime reads
	// the latest commit, and a nil ValidTime does not filter by valid time.
	SystemTime, ValidTime *plan.TimeClause
	Authorization, Role   string
	RowSecurityOff        bool   // row_security is off
	RoleHash              uint64 // hash of Authorization and Role; 0 if neither was changed
	Dialect               fn.Dialect
	Styles                pgtype.Styles
	// Servers holds the non-default settings that are sent to servers with each query. See
	// ForServers.
	Servers map[string]string
	// audited caches the result of ForAudit.
	audited map[string]string
}

// Resolution holds the settings, besides the role, that determine which tables, columns and rows the names
// in a statement refer to, and which aggregates it calls. A prepared statement must be planned again if they change.
type Resolution struct {
	SearchPath, SystemTime         string
	RowSecurityOff, ExactFloatSums bool
}

// Bytes returns the memory that r keeps alive once the settings have changed.
func (r Resolution) Bytes() int64 { return int64(len(r.SearchPath) + len(r.SystemTime)) }

// Resolution returns the current Resolution.
func (vals *Values) Resolution() Resolution {
	p := vals.Parsed()
	return Resolution{SearchPath: p.SearchPath, SystemTime: p.SystemTimeText, RowSecurityOff: p.RowSecurityOff, ExactFloatSums: p.ExactFloatSums}
}

// Parsed returns the current settings. The result is cached until the next change.
func (vals *Values) Parsed() *Parsed {
	if vals.cache == nil {
		p := &Parsed{
			Timeout: vals.Duration("statement_timeout"), MemoryLimit: vals.bytes("memory_limit"), MaxStaleness: vals.Duration("max_staleness"),
			AllowPartial: vals.Bool("allow_partial"), LeafJoins: vals.Bool("leaf_joins"), KeepSubqueries: !vals.Bool("subquery_joins"),
			Idle: vals.Duration("idle_session_timeout"), Escapes: !vals.Bool("standard_conforming_strings"),
			Styles: vals.styles(), Servers: vals.ForServers(), ReadOnly: vals.Bool("transaction_read_only"), RowSecurityOff: !vals.Bool("row_security"),
		}
		p.Application, _ = vals.Get("application_name")
		level, _ := vals.Get("transaction_isolation")
		p.Serializable = level == "serializable"
		rules, _ := vals.Get("disabled_planner_rules")
		p.DisabledRules, _ = optrule.Parse(rules) // cannot fail, because the value was validated when it was set
		floatSum, _ := vals.Get("float_sum")
		p.ExactFloatSums = floatSum == "exact"
		p.Zone, _ = vals.Get("timezone")
		p.Exchange, _ = vals.Get("exchange")
		p.Consistency, _ = vals.Get("read_consistency")
		p.Snapshot, _ = vals.Get("snapshot")
		p.SystemTime, p.ValidTime = vals.timePoint("system_time"), vals.timePoint("valid_time")
		p.Authorization, _ = vals.Get("session_authorization")
		if p.Role, _ = vals.Get("role"); p.Role != NoRole || p.Authorization != vals.base["session_authorization"] {
			p.RoleHash = maphash.Comparable(actorSeed, [2]string{p.Authorization, p.Role})
		}
		p.SystemTimeText, _ = vals.Get("system_time")
		p.SearchPath, _ = vals.Get("search_path")
		least, _ := vals.Get("client_min_messages")
		p.MinSeverity = slices.Index(Severities, least)
		if v, _ := vals.Get("dialect"); v == "pinot" {
			p.Dialect = fn.Pinot
		}
		vals.cache = p
	}
	return vals.cache
}

// Roles returns the settings session_authorization and role. Unlike Parsed, it is cheap right after a
// change. A session needs them several times while it applies its initial settings.
func (vals *Values) Roles() (authorization, role string) {
	if p := vals.cache; p != nil {
		return p.Authorization, p.Role
	}
	authorization, _ = vals.Get("session_authorization")
	role, _ = vals.Get("role")
	return authorization, role
}

// Severities are the values of client_min_messages, in ascending order.
var Severities = []string{"debug5", "debug4", "debug3", "debug2", "debug1", "log", "notice", "warning", "error"}

// invalidate must be called after a change to any value in Parsed.
func (vals *Values) invalidate() { vals.cache = nil }

// serverSettings are the settings that change what servers do.
var serverSettings = append([]string{"result_cache", "shared_work", "star_tree", "vector_ef_search", "vector_index"}, pgtype.StyleSettings...)

// ForServers returns the settings that affect execution on servers and differ from their defaults.
// They are sent with each plan fragment.
func (vals *Values) ForServers() map[string]string {
	var out map[string]string
	for _, name := range serverSettings {
		if v, _ := vals.Get(name); v != settingByName[name].def {
			if out == nil {
				out = map[string]string{}
			}
			out[name] = v
		}
	}
	return out
}

var actorSeed = maphash.MakeSeed()
