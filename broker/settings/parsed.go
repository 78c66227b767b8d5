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
	Escapes                       bool          // standard_conforming_strings is off
	MinSeverity                   int           // client_min_messages, as an index into Severities
	MemoryLimit                   int64         // memory_limit; 0 means none
	AllowPartial, LeafJoins       bool
	ReadOnly                      bool // transaction_read_only
	Serializable                  bool // transaction_isolation is "serializable"
	KeepSubqueries                bool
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

// Parsed returns the current settings. The result is cached until the next change.
func (s *Values) Parsed() *Parsed {
	if s.cache == nil {
		k := &Parsed{
			Timeout: s.Duration("statement_timeout"), MemoryLimit: s.bytes("memory_limit"),
			AllowPartial: s.Bool("allow_partial"), LeafJoins: s.Bool("leaf_joins"), KeepSubqueries: !s.Bool("subquery_joins"),
			Idle: s.Duration("idle_session_timeout"), Escapes: !s.Bool("standard_conforming_strings"),
			Styles: s.styles(), Servers: s.ForServers(), ReadOnly: s.Bool("transaction_read_only"), RowSecurityOff: !s.Bool("row_security"),
		}
		k.Application, _ = s.Get("application_name")
		level, _ := s.Get("transaction_isolation")
		k.Serializable = level == "serializable"
		rules, _ := s.Get("disabled_planner_rules")
		k.DisabledRules, _ = optrule.Parse(rules) // cannot fail, because the value was validated when it was set
		k.Zone, _ = s.Get("timezone")
		k.Exchange, _ = s.Get("exchange")
		k.Consistency, _ = s.Get("read_consistency")
		k.Snapshot, _ = s.Get("snapshot")
		k.SystemTime, k.ValidTime = s.timePoint("system_time"), s.timePoint("valid_time")
		k.Authorization, _ = s.Get("session_authorization")
		if k.Role, _ = s.Get("role"); k.Role != NoRole || k.Authorization != s.base["session_authorization"] {
			k.RoleHash = maphash.Comparable(actorSeed, [2]string{k.Authorization, k.Role})
		}
		k.SystemTimeText, _ = s.Get("system_time")
		k.SearchPath, _ = s.Get("search_path")
		least, _ := s.Get("client_min_messages")
		k.MinSeverity = slices.Index(Severities, least)
		if v, _ := s.Get("dialect"); v == "pinot" {
			k.Dialect = fn.Pinot
		}
		s.cache = k
	}
	return s.cache
}

// Severities are the values of client_min_messages, in ascending order.
var Severities = []string{"debug5", "debug4", "debug3", "debug2", "debug1", "log", "notice", "warning", "error"}

// invalidate must be called after a change to any value in Parsed.
func (s *Values) invalidate() { s.cache = nil }

// serverSettings are the settings that change what servers do.
var serverSettings = append([]string{"float_sum", "result_cache", "shared_work", "star_tree", "vector_ef_search", "vector_index"}, pgtype.StyleSettings...)

// ForServers returns the settings that affect execution on servers and differ from their defaults.
// They are sent with each plan fragment.
func (s *Values) ForServers() map[string]string {
	var out map[string]string
	for _, name := range serverSettings {
		if v, _ := s.Get(name); v != settingByName[name].def {
			if out == nil {
				out = map[string]string{}
			}
			out[name] = v
		}
	}
	return out
}

var actorSeed = maphash.MakeSeed()
