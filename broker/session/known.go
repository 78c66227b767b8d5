package session

import (
	"hash/maphash"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Parsed are the settings that every statement asks for, in the form in which it needs
// them: they are read once after each change.
type Parsed struct {
	application, zone, searchPath string
	timeout                       time.Duration // statement_timeout; 0 means none
	idle                          time.Duration // idle_session_timeout; 0 means none
	escapes                       bool          // standard_conforming_strings is off
	minSeverity                   int           // least severity of client_min_messages
	memoryLimit                   int64         // memory_limit; 0 means none
	allowPartial, leafJoins       bool
	readOnly                      bool // transaction_read_only
	serializable                  bool // transaction_isolation
	keepSubqueries                bool
	disabledRules                 plan.Rules
	exchange                      string           // auto, on or off
	consistency                   string           // read_consistency
	snapshot, systemTimeText      string           // past is that of systemTime
	systemTime, validTime         *plan.TimeClause // of temporal tables, nil for the present and all times
	authorization, role           string
	rowSecurityOff                bool   // row_security is off
	roleHash                      uint64 // a hash of these two where one was set, else 0
	dialect                       fn.Dialect
	styles                        fn.Styles
	// servers are the settings that servers are told of. Nobody writes to it.
	servers map[string]string
	// audited is that of forAudit, once it was asked for.
	audited map[string]string
}

// parsed returns the settings as they are now.
func (s *Values) parsed() *Parsed {
	if s.cache == nil {
		k := &Parsed{
			timeout: s.duration("statement_timeout"), memoryLimit: s.bytes("memory_limit"),
			allowPartial: s.bool("allow_partial"), leafJoins: s.bool("leaf_joins"), keepSubqueries: !s.bool("subquery_joins"),
			idle: s.duration("idle_session_timeout"), escapes: !s.bool("standard_conforming_strings"),
			styles: s.styles(), servers: s.forServers(), readOnly: s.bool("transaction_read_only"), rowSecurityOff: !s.bool("row_security"),
		}
		k.application, _ = s.get("application_name")
		level, _ := s.get("transaction_isolation")
		k.serializable = level == "serializable"
		rules, _ := s.get("disabled_planner_rules")
		k.disabledRules, _ = plan.ParseRules(rules) // validated when it was set
		k.zone, _ = s.get("timezone")
		k.exchange, _ = s.get("exchange")
		k.consistency, _ = s.get("read_consistency")
		k.snapshot, _ = s.get("snapshot")
		k.systemTime, k.validTime = s.timePoint("system_time"), s.timePoint("valid_time")
		k.authorization, _ = s.get("session_authorization")
		if k.role, _ = s.get("role"); k.role != noRole || k.authorization != s.base["session_authorization"] {
			k.roleHash = maphash.Comparable(actorSeed, [2]string{k.authorization, k.role})
		}
		k.systemTimeText, _ = s.get("system_time")
		k.searchPath, _ = s.get("search_path")
		least, _ := s.get("client_min_messages")
		k.minSeverity = slices.Index(severities, least)
		if v, _ := s.get("dialect"); v == "pinot" {
			k.dialect = fn.Pinot
		}
		s.cache = k
	}
	return s.cache
}

// severities are the values of client_min_messages, of which those of notices are in their
// order.
var severities = []string{"debug5", "debug4", "debug3", "debug2", "debug1", "log", "notice", "warning", "error"}

// invalidate is called after each change of a value that known has.
func (s *Values) invalidate() { s.cache = nil }

// serverSettings are the settings that change what servers do.
var serverSettings = append([]string{"float_sum", "result_cache", "shared_work", "star_tree", "vector_ef_search", "vector_index"}, fn.StyleSettings...)

// forServers returns the server settings that differ from their defaults; servers get
// them with each fragment.
func (s *Values) forServers() map[string]string {
	var out map[string]string
	for _, name := range serverSettings {
		if v, _ := s.get(name); v != settingByName[name].def {
			if out == nil {
				out = map[string]string{}
			}
			out[name] = v
		}
	}
	return out
}

var actorSeed = maphash.MakeSeed()
