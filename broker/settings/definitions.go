package settings

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/broker/snapshot"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/pgtime"
	"github.com/alluviumdb/alluvium/query/plan/optrule"
)

// settingKind selects the parser of a setting.
type settingKind uint8

const (
	settingText settingKind = iota
	settingBool
	settingInt
	settingMillis // a duration; bare numbers are milliseconds
	settingBytes  // a size; bare numbers are kB, as PostgreSQL's memory settings
	settingEnum
	settingZone
	settingFixed // SET accepts only the current value
	settingStyle // an input or output style, parsed by pgtype.Styles
	// Numbers with a range, and a unit if the setting has one.
	settingNumber
	settingReal
	settingSnapshot  // a snapshot ID, or empty
	settingTimePoint // a commit number, tag, date or timestamp; see parseTimePoint
	settingRules     // a list of planner rules
)

// String returns the type as pg_settings names it.
func (k settingKind) String() string {
	switch k {
	case settingBool:
		return "bool"
	case settingInt, settingMillis, settingBytes, settingNumber:
		return "integer"
	case settingReal:
		return "real"
	case settingEnum:
		return "enum"
	}
	return "string"
}

// setting describes one session setting.
type setting struct {
	name     string // as SHOW spells it
	kind     settingKind
	def      string
	enum     []string
	doc      string
	readOnly bool
	// report is true if clients receive the value in a ParameterStatus message at login and on
	// every change, like GUC_REPORT in PostgreSQL.
	report bool
	// follows names another setting that supplies this setting's value until it is set explicitly.
	follows string
	// supportedValues lists the values that Alluvium implements. Other valid values are rejected as
	// unsupported. If it is nil, all valid values are accepted.
	supportedValues []string

	// compatOnly marks a PostgreSQL setting that is accepted but has no effect. context, unit,
	// least and most correspond to the pg_settings columns context, unit, min_val and max_val. An
	// empty context means "user".
	compatOnly  bool
	context     string
	unit        string
	least, most float64
}

// serverVersion is the PostgreSQL version that the broker reports to clients.
const (
	serverVersion    = "15.0"
	serverVersionNum = "150000"
)

// settingList is every setting that exists. Unknown names are rejected, except
// names with a dot, which are free for applications as in PostgreSQL.
var settingList = append(ownSettings, compatSettings()...)

// ownSettings are the settings that Alluvium defines itself.
var ownSettings = []setting{
	{
		name: "allow_partial",
		kind: settingBool,
		def:  "off",
		doc:  "Whether a query returns partial results with a warning, instead of failing, when segments or servers are unavailable.",
	},
	{name: "application_name", report: true, doc: "Name of the client application, shown in system.queries and the audit log."},
	{name: "array_nulls", kind: settingFixed, def: "on", doc: "Whether an unquoted NULL in an array literal is a null element. Always on."},
	{name: "bytea_output", kind: settingEnum, enum: []string{"hex", "escape"}, def: "hex", doc: "Output format of bytea values."},
	{name: "client_encoding", kind: settingFixed, def: "UTF8", report: true, doc: "Character encoding of the connection. Only UTF8 is supported."},
	{name: "client_min_messages", kind: settingEnum, enum: Severities, def: "notice", doc: "Lowest severity of the notices that are sent to the client."},
	{
		name:   "DateStyle",
		kind:   settingStyle,
		def:    "ISO, MDY",
		report: true,
		doc:    "Output format of dates, and the order of day, month and year in ambiguous input.",
	},
	{name: "default_table_access_method", kind: settingFixed, def: "heap", doc: "Reported for compatibility. All tables use columnar storage."},
	{
		name: "default_transaction_isolation",
		kind: settingEnum,
		enum: []string{"read committed", "repeatable read", "serializable", "read uncommitted"},
		def:  "read committed",
		doc:  "Isolation level of new transactions.",
	},
	{name: "default_transaction_read_only", kind: settingBool, def: "off", report: true, doc: "Whether new transactions are read-only."},
	{
		name: "commit_if_head",
		doc: "If set to a commit number, a write succeeds only if the bitemporal tables that it modifies have not changed since that commit. " +
			"An empty value disables the check.",
	},
	{name: "commit_load", doc: "ID of the load that lists the files of a commit to a bitemporal table. The command alluvium ingest sets it."},
	{name: "commit_message", doc: "Message recorded with commits of bitemporal tables."},
	{
		name: "commit_token",
		doc: "Idempotency token for commits of bitemporal tables. " +
			"If you retry a commit with the same token and the same rows, the rows are written only once.",
	},
	{
		name: "dialect",
		kind: settingEnum,
		enum: []string{"postgres", "pinot"},
		def:  "postgres",
		doc:  "SQL dialect, which determines the available functions and their result types.",
	},
	{name: "disabled_planner_rules", kind: settingRules, doc: "Comma-separated list of optimizer rules to disable. The value 'all' disables every rule."},
	{
		name: "exchange",
		kind: settingEnum,
		enum: []string{"auto", "on", "off"},
		def:  "auto",
		doc: "Whether servers shuffle rows among themselves for joins, aggregations, set operations and window functions. " +
			"If set to auto, the planner decides by estimated cost.",
	},
	{
		name: "enforce_constraints",
		kind: settingBool,
		def:  "on",
		doc: "Whether it is an error to define a constraint that Alluvium cannot enforce, for example on a stream table. " +
			"If off, CREATE TABLE skips such constraints. It also skips every foreign key, even one that could be enforced.",
	},
	{
		name: "extra_float_digits",
		kind: settingStyle,
		def:  "1",
		doc: "Precision of floating-point output. A positive value prints the fewest digits that preserve the exact value. " +
			"Zero prints 15 significant digits for double precision and 6 for real. " +
			"A negative value reduces the precision further: for example, -2 prints two fewer digits.",
	},
	{
		name: "float_sum",
		kind: settingEnum,
		enum: []string{"fast", "exact"},
		def:  "fast",
		doc: "How floating-point values are summed. With 'fast', rounding errors depend on the order of the rows, so the last digits of a sum can vary. " +
			"With 'exact', sum and avg round only once, which is much slower, and other aggregates that add floating-point values are rejected.",
	},
	{
		name: "idle_in_transaction_session_timeout",
		kind: settingMillis,
		def:  "10min",
		doc:  "Terminates a session that is idle in a transaction for this long. 0 disables the timeout.",
	},
	{name: "in_hot_standby", kind: settingBool, def: "off", readOnly: true, report: true, doc: "Reported for compatibility. Always off."},
	{
		name:     "integer_datetimes",
		kind:     settingBool,
		def:      "on",
		readOnly: true,
		report:   true,
		doc:      "Reports that timestamps are represented as integers. Always on.",
	},
	{
		name:   "IntervalStyle",
		kind:   settingEnum,
		enum:   []string{"postgres", "postgres_verbose", "sql_standard", "iso_8601"},
		def:    "postgres",
		report: true,
		doc:    "Output format of intervals.",
	},
	{name: "is_superuser", kind: settingBool, def: "on", readOnly: true, report: true, doc: "Whether the current user is an administrator."},
	{name: "lc_collate", def: "C", readOnly: true, doc: "Collation of strings. Strings are always sorted bytewise."},
	{name: "lc_ctype", def: "C.UTF-8", readOnly: true, doc: "Locale that classifies characters and converts their case."},
	{name: "lc_messages", kind: settingFixed, def: "C", doc: "Language of messages. Only C is supported."},
	{name: "lc_monetary", kind: settingFixed, def: "C", doc: "Locale of currency symbols. Only C is supported."},
	{name: "lc_numeric", kind: settingFixed, def: "C", doc: "Locale of decimal and group separators in to_char. Only C is supported."},
	{name: "lc_time", kind: settingFixed, def: "C", doc: "Locale of month and day names in to_char. Only C is supported."},
	{
		name:     "last_commit",
		readOnly: true,
		doc: "Commit number to use for reading your own writes. " +
			"A query at this commit sees everything that the session has written to bitemporal tables. Empty before the first write.",
	},
	{name: "last_snapshot", readOnly: true, doc: "ID of the snapshot that was used the last time this session queried a table."},
	{
		name: "leaf_joins",
		kind: settingBool,
		def:  "on",
		doc:  "Whether smaller tables are broadcast to the servers and joined there. If off, the broker performs the joins.",
	},
	{
		name: "idle_session_timeout",
		kind: settingMillis,
		def:  "0",
		doc:  "Terminates a session that is idle outside a transaction for this long. 0 disables the timeout.",
	},
	{
		name: "lock_timeout",
		kind: settingMillis,
		def:  "0",
		doc:  "Cancels a statement that waits this long for an advisory lock or a row lock. 0 disables the timeout.",
	},
	{
		name:     "max_identifier_length",
		kind:     settingInt,
		def:      "63",
		readOnly: true,
		doc:      "Maximum length of an identifier in bytes, as reported to clients that generate names.",
	},
	{name: "max_index_keys", kind: settingInt, def: "32", readOnly: true, doc: "Maximum number of columns in an index, reported for compatibility."},
	{
		name: "max_staleness",
		kind: settingMillis,
		def:  "0",
		doc: "Fails a statement whose result may be more than this far behind a stream or the latest commit. " +
			"If set to 0, a stale result only carries a warning. An idle stream is confirmed about twice a second, so use at least 2 s.",
	},
	{
		name: "memory_limit",
		kind: settingBytes,
		def:  sizeUnits.format(resource.Process().Query),
		doc:  "Maximum memory of one query on each node. If set to 0, one query can use all the memory that is available for queries.",
	},
	{
		name: "read_consistency",
		kind: settingEnum,
		enum: []string{ReadLatest, ReadLinearizable, ReadLocal},
		def:  ReadLatest,
		doc: "Controls whether a statement sees commits made through other brokers. " +
			"The default, 'latest', guarantees that the statement sees all commits to tables that do not ingest from a stream. " +
			"If no controller responds, however, a query can read stale data, with a warning. " +
			"'linearizable' extends the guarantee to all tables, and makes the statement fail if no controller responds. " +
			"With 'local', the statement sees only the commits that have reached this broker.",
	},
	{name: "result_cache", kind: settingBool, def: "on", doc: "Whether servers can cache and reuse results computed from sealed segments."},
	{name: "role", def: NoRole, doc: "Role whose privileges the session uses, as chosen with SET ROLE."},
	{
		name: "row_security",
		kind: settingBool,
		def:  "on",
		doc:  "Controls what happens when a row-level security policy applies to a statement. If on, the policy filters the rows. If off, the statement fails.",
	},
	{name: "search_path", def: `"$user", public`, doc: "Schemas that are searched for unqualified names."},
	{name: "server_encoding", def: "UTF8", readOnly: true, report: true, doc: "Character encoding of stored strings."},
	{name: "server_version", def: serverVersion, readOnly: true, report: true, doc: "PostgreSQL version that the protocol and catalogs are compatible with."},
	{name: "server_version_num", kind: settingInt, def: serverVersionNum, readOnly: true, doc: "The value of server_version as an integer."},
	{name: "session_authorization", def: "", report: true, doc: "User who logged in, or the user that an administrator chose with SET SESSION AUTHORIZATION."},
	{name: "shared_work", kind: settingBool, def: "on", doc: "Whether identical concurrent queries on the same data can share one execution."},
	{
		name: "snapshot",
		kind: settingSnapshot,
		doc:  "ID of a snapshot. If set, statements read all tables as of that snapshot. If empty, statements read the current data.",
	},
	{
		name:   "standard_conforming_strings",
		kind:   settingBool,
		def:    "on",
		report: true,
		doc:    "Whether a backslash in a plain string literal is an ordinary character. If off, it starts an escape sequence.",
	},
	{
		name: "star_tree",
		kind: settingBool,
		def:  "on",
		doc:  "Whether aggregations can use star-tree indexes and live materialized views instead of scanning rows.",
	},
	{
		name: "statement_timeout",
		kind: settingMillis,
		def:  "0",
		doc:  "Cancels a statement that runs for this long. If set to 0, only the broker's own limit of 10 minutes applies.",
	},
	{name: "subquery_joins", kind: settingBool, def: "on", doc: "Whether correlated subqueries can be rewritten as joins. If off, they run once per row."},
	{
		name: "synchronous_commit",
		kind: settingEnum,
		enum: []string{"on", "off", "local", "remote_write", "remote_apply"},
		def:  "on",
		doc:  "This setting exists for compatibility and has no effect.",
	},
	{
		name: "system_time",
		kind: settingTimePoint,
		doc:  "System time at which bitemporal tables are read: VERSION n, TAG 'name' or a timestamp. If empty, the latest commit is read.",
	},
	{name: "TimeZone", kind: settingZone, def: "UTC", report: true, doc: "Time zone in which timestamptz values are displayed and parsed."},
	{
		name:    "transaction_isolation",
		kind:    settingEnum,
		enum:    []string{"read committed", "repeatable read", "serializable", "read uncommitted"},
		def:     "read committed",
		follows: "default_transaction_isolation",
		doc:     "Isolation level of the current transaction.",
	},
	{name: "transform_null_equals", kind: settingFixed, def: "off", doc: "Whether x = NULL means x IS NULL. Always off."},
	{
		name:    "transaction_read_only",
		kind:    settingBool,
		def:     "off",
		follows: "default_transaction_read_only",
		doc:     "Whether the current transaction is read-only.",
	},
	{name: "transaction_timeout", kind: settingFixed, def: "0", doc: "Always 0, which disables the timeout. Dumps from pg_dump 17 and later set it."},
	{
		name: "valid_time",
		kind: settingTimePoint,
		doc:  "Valid time at which bitemporal tables are read: a date, a timestamp or TAG 'name'. If empty, rows are not filtered by valid time.",
	},
	{
		name: "vector_ef_search",
		kind: settingNumber,
		def:  "0",
		most: 100000,
		doc: "Number of candidate neighbors that a vector index keeps during a search. Higher values improve recall and take longer. " +
			"If set to 0, the index's default applies.",
	},
	{name: "vector_index", kind: settingBool, def: "on", doc: "Whether nearest-neighbor queries can use vector indexes, whose results are approximate."},
}

var settingByName = func() map[string]*setting {
	m := make(map[string]*setting, len(settingList))
	for i := range settingList {
		m[strings.ToLower(settingList[i].name)] = &settingList[i]
	}
	return m
}()

// settingAliases are other spellings that clients use.
var settingAliases = map[string]string{"time zone": "timezone", "transaction isolation level": "transaction_isolation"}

// CanonicalName lowercases a setting's name and resolves aliases.
func CanonicalName(name string) string {
	low := strings.ToLower(name)
	if a, ok := settingAliases[low]; ok {
		return a
	}
	return low
}

// maxValueBytes limits the value of a built-in setting. Such values are parsed without limits, and some are
// copied for every statement.
const maxValueBytes = 64 << 10

// normalise checks a value and returns it in the form that SHOW prints.
func (s *setting) normalise(v string) (string, error) {
	if len(v) > maxValueBytes && s.kind != settingSnapshot { // a snapshot ID grows with the number of partitions
		return "", sqlerr.New(sqlerr.InvalidParameter, "the value for parameter %q is longer than %d bytes", s.name, maxValueBytes)
	}
	norm, err := s.read(v)
	if err == nil && s.supportedValues != nil && !slices.Contains(s.supportedValues, norm) {
		return "", sqlerr.New(sqlerr.FeatureNotSupported, "%s = %q is not supported", s.name, v).
			WithHint("Only %q is supported.", s.supportedValues[len(s.supportedValues)-1])
	}
	return norm, err
}

func (s *setting) read(v string) (string, error) {
	bad := func(hint string) (string, error) {
		err := sqlerr.New(sqlerr.InvalidParameter, "invalid value for parameter %q: %q", s.name, v)
		if hint != "" {
			err.WithHint("%s", hint)
		}
		return "", err
	}
	switch s.kind {
	case settingBool:
		b, ok := ParseBool(v)
		if !ok {
			return bad("Use on or off.")
		}
		return OnOff(b), nil
	case settingInt:
		if _, err := strconv.Atoi(strings.TrimSpace(v)); err != nil {
			return bad("The value must be an integer.")
		}
		return strings.TrimSpace(v), nil
	case settingMillis:
		n, hint := timeUnits.parse(v)
		if hint != "" {
			return bad(hint)
		}
		return timeUnits.format(n), nil
	case settingBytes:
		n, hint := sizeUnits.parse(v)
		if hint != "" {
			return bad(hint)
		}
		return sizeUnits.format(n), nil
	case settingEnum:
		low := strings.ToLower(strings.TrimSpace(v))
		if !slices.Contains(s.enum, low) {
			return bad("Available values: " + strings.Join(s.enum, ", ") + ".")
		}
		return low, nil
	case settingNumber, settingReal:
		return s.number(v, bad)
	case settingZone:
		return normaliseZone(v, bad)
	case settingFixed:
		return s.normaliseFixed(v, bad)
	case settingRules:
		rules, err := optrule.Parse(v)
		return rules.String(), err
	case settingTimePoint:
		_, err := parseTimePoint(v)
		return v, err
	case settingSnapshot:
		if v == "" {
			return v, nil
		}
		_, err := snapshot.Parse(v)
		return v, err
	}
	return v, nil
}

// normaliseFixed accepts any spelling of a fixed setting's only value, because clients routinely
// set such settings, for example client_encoding.
func (s *setting) normaliseFixed(v string, bad func(string) (string, error)) (string, error) {
	clean := strings.ToUpper(strings.NewReplacer("-", "", "'", "", `"`, "", "_", "").Replace(v))
	switch {
	case clean == strings.ToUpper(s.def),
		s.def == "UTF8" && (clean == "UNICODE" || clean == "SQLASCII"),
		s.def == "C" && (clean == "POSIX" || clean == "C.UTF8" || clean == ""),
		s.def == "on" && (clean == "TRUE" || clean == "1" || clean == "YES"),
		s.def == "off" && (clean == "FALSE" || clean == "0" || clean == "NO"):
		return s.def, nil
	}
	return bad("Only " + s.def + " is supported.")
}

func normaliseZone(v string, bad func(string) (string, error)) (string, error) {
	z := strings.Trim(strings.TrimSpace(v), "'")
	switch strings.ToLower(z) {
	case "default", "local", "utc", "z", "gmt", "etc/utc":
		if strings.EqualFold(z, "gmt") || strings.EqualFold(z, "etc/utc") {
			return z, nil
		}
		return "UTC", nil
	}
	if loc, err := time.LoadLocation(z); err == nil {
		return loc.String(), nil
	}
	if hours, err := strconv.ParseFloat(z, 64); err == nil && hours == float64(int(hours)) && hours >= -14 && hours <= 14 {
		// The sign is inverted, because POSIX offsets are positive west of Greenwich and SQL
		// offsets are positive east of it.
		return fmt.Sprintf("Etc/GMT%+d", -int(hours)), nil
	}
	if hours, err := strconv.ParseFloat(z, 64); err == nil && hours > -16 && hours < 16 {
		secs := int(math.Abs(hours) * 3600)
		clock := strings.TrimSuffix(fmt.Sprintf("%02d:%02d:%02d", secs/3600, secs/60%60, secs%60), ":00")
		if hours < 0 {
			return "<-" + clock + ">+" + clock, nil
		}
		return "<+" + clock + ">-" + clock, nil
	}
	switch _, err := pgtime.LoadZone(z); {
	case err == nil && z != "":
		return z, nil // a POSIX time zone, such as UTC+3
	case err != nil && sqlerr.Code(err) == sqlerr.FeatureNotSupported:
		return "", err
	}
	return bad("")
}

// ParseBool parses a Boolean in PostgreSQL's spellings, such as on, yes and 1.
func ParseBool(v string) (b, ok bool) {
	switch strings.ToLower(strings.TrimSpace(v)) {
	case "on", "true", "yes", "1", "t", "y":
		return true, true
	case "off", "false", "no", "0", "f", "n":
		return false, true
	}
	return false, false
}

// OnOff formats a Boolean setting.
func OnOff(b bool) string {
	if b {
		return "on"
	}
	return "off"
}

// DisplayName returns a setting's name as SHOW spells it. An unknown name is returned unchanged.
func DisplayName(name string) string {
	if s := settingByName[CanonicalName(name)]; s != nil {
		return s.name
	}
	return name
}

// ReportedName returns a setting's display name, and whether clients are notified of its changes.
func ReportedName(name string) (string, bool) {
	s := settingByName[CanonicalName(name)]
	return DisplayName(name), s != nil && s.report
}

// SuperuserOnly reports whether only administrators may change a setting.
func SuperuserOnly(name string) bool {
	s := settingByName[CanonicalName(name)]
	return s != nil && s.context == "superuser"
}

// DefaultOf returns the built-in default of a setting, which must exist.
func DefaultOf(name string) string { return settingByName[CanonicalName(name)].def }

// NoRole is the value of the role setting without SET ROLE.
const NoRole = "none"

// Values of read_consistency.
const (
	ReadLocal        = "local"
	ReadLatest       = "latest"
	ReadLinearizable = "linearizable"
)
