package sql

import (
	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// The syntax tree is a third-party type that cannot hold new nodes, so extensions are stored in a
// side table, keyed by byte offset. Other packages read the table through accessors that take a node.

// extensionKind identifies a SQL construct that PostgreSQL's grammar lacks.
type extensionKind uint8

// Kinds of syntax extension. Each defines the byte offset under which it is stored in
// Statement.extensions.
const (
	// extLimitOffset is the offset a of Pinot's LIMIT a, b, keyed by the
	// offset of b.
	extLimitOffset extensionKind = iota + 1
	// extIntegers is a long IN list of integers, keyed by the offset of its first element. Only
	// that element is in the syntax tree.
	extIntegers
	// extComparisons holds the constants of a long chain such as a = 1 OR a = 2 OR …, keyed by the
	// offset of the first constant.
	extComparisons
	// extIgnoreNulls is IGNORE NULLS of a window function, keyed by the offset of what
	// follows OVER.
	extIgnoreNulls
	// extJoin is the word ASOF, SEQUENCED, SEMI or ANTI before a JOIN, in lower case, keyed by the
	// offset of JOIN. The tree has the join without that word.
	extJoin
	// extQualify is QUALIFY of a SELECT, keyed by the offset of its first target.
	extQualify
	// extSnapshot is AS OF SNAPSHOT, keyed by the offset of its table, or by its own offset if it
	// applies to the whole statement. See Statement.SnapshotOf.
	extSnapshot
	// extTimes holds a table's temporal clauses, keyed by the offset of the table name. See
	// Statement.TimesOf.
	extTimes
	// extPut is the target of PUT INTO, extCommit the options of COMMIT, extCommand a whole
	// Command, extSetTime a time setting, and extVersioning the temporal clauses of CREATE TABLE.
	// Each is keyed by its statement's offset.
	extPut
	extCommit
	extCommand
	extSetTime
	extVersioning
	// extTenants marks GRANT or REVOKE … ON TENANT, keyed by the statement's offset.
	extTenants
	// extDiff holds the arguments of DIFF, and extShadowed marks HISTORY … WITH SHADOWED. Both
	// are keyed by the function's offset.
	extDiff
	extShadowed
)

// extension is a piece of non-PostgreSQL syntax that was overwritten with spaces before parsing,
// together with its parsed content.
type extension struct {
	Kind       extensionKind
	Start, End int    // byte range that was overwritten with spaces
	Text       string // depends on Kind, for example the snapshot name or the join keyword
	// Constants is set for extComparisons.
	Constants *Constants
	// Condition is set for extQualify.
	Condition *pg.Node
	// Each of these fields is set for one kind of extension: Times for extTimes, Commit for
	// extCommit, and so on. Insert is set for extPut.
	Times      *Times
	Commit     *CommitClause
	Command    *Command
	Versioning *Versioning
	Insert     *pg.InsertStmt
	Diff       *Diff
	// Tolerance is the TOLERANCE of an ASOF JOIN, or nil.
	Tolerance *TimePoint
	// Match is the MATCH_CONDITION of an ASOF JOIN, nil without one.
	Match *TimePoint
}

// JoinClauses holds the parts of a join that are outside PostgreSQL's grammar.
type JoinClauses struct {
	Keyword          string     // "asof", "sequenced", "semi", "anti", or "" for a standard join
	Tolerance, Match *TimePoint // TOLERANCE and MATCH_CONDITION of an ASOF JOIN, or nil
}

// JoinOf returns the extensions of a join.
func (s *Statement) JoinOf(j *pg.JoinExpr) JoinClauses {
	end, start := -1, -1
	for at, e := range s.extensions {
		if e.Kind != extJoin {
			continue
		}
		// A JoinExpr has no source location. Identify its JOIN keyword as the one that lies between
		// the locations of the two inputs.
		if end < 0 {
			_, end = locationRanges{}.of(j.Larg.ProtoReflect())
			start, _ = locationRanges{}.of(j.Rarg.ProtoReflect())
		}
		if end < at && at < start {
			return JoinClauses{e.Text, e.Tolerance, e.Match}
		}
	}
	return JoinClauses{}
}

// extensionOf returns the extension at the start of an expression, and whether it has that kind.
func (s *Statement) extensionOf(n *pg.Node, kind extensionKind) (extension, bool) {
	if len(s.extensions) == 0 {
		return extension{}, false
	}
	e := s.extensions[NodeLoc(n)]
	return e, e.Kind == kind
}

// ConstantsOf returns the constants of the long chain of comparisons that the parser collapsed into
// its first comparison, or nil.
func (s *Statement) ConstantsOf(comparison *pg.A_Expr) *Constants {
	e, _ := s.extensionOf(comparison.Rexpr, extComparisons)
	return e.Constants
}

// LimitOffsetOf returns the text and location of the offset in Pinot's "LIMIT offset, count". ok is
// false if sel has no such clause.
func (s *Statement) LimitOffsetOf(sel *pg.SelectStmt) (text string, loc int, ok bool) {
	e, ok := s.extensionOf(sel.LimitCount, extLimitOffset)
	return e.Text, e.Start, ok
}

// QualifyOf returns the condition and location of a SELECT's QUALIFY clause. cond is nil without one.
func (s *Statement) QualifyOf(sel *pg.SelectStmt) (cond *pg.Node, loc int) {
	if len(sel.TargetList) == 0 {
		return nil, -1
	}
	e := s.extensions[int(sel.TargetList[0].GetResTarget().Location)]
	return e.Condition, e.Start
}

// IgnoresNulls reports whether a call, which must have an OVER clause, has IGNORE NULLS.
func (s *Statement) IgnoresNulls(f *pg.FuncCall) bool {
	return s.extensions[int(f.Over.Location)].Kind == extIgnoreNulls
}

// IsComplete reports whether the subtree n is known to have no syntax extensions in the side table.
// Only QUALIFY can be traced to a particular subtree, so any other extension in the statement makes
// the result false.
func (s *Statement) IsComplete(n *pg.Node) bool {
	for _, e := range s.extensions {
		if e.Kind != extQualify {
			return false
		}
	}
	return len(s.extensions) == 0 || !s.hasQualify(n.ProtoReflect())
}

func (s *Statement) hasQualify(m protoreflect.Message) (found bool) {
	if output, ok := m.Interface().(*pg.ResTarget); ok {
		_, found = s.extensions[int(output.Location)]
	}
	EachChild(m, func(child protoreflect.Message) { found = found || s.hasQualify(child) })
	return found
}
