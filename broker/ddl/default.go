package ddl

import (
	"bytes"
	"strconv"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/castfn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/query/plan/storedexpr"
	"github.com/alluviumdb/alluvium/query/plan/typecheck"
	"github.com/alluviumdb/alluvium/query/sql"
)

// setDefault sets a column's default. NULL removes it.
func (t *Table) setDefault(f *schema.Field, n *pg.Node) error {
	f.Default, f.HasDefault, f.Computed = "", false, ""
	text, null, ok := t.constant(n, f.Type)
	if !ok {
		var err error
		f.Computed, err = t.storedText(n, "DEFAULT expression")
		return err
	}
	if null {
		return nil
	}
	typ := f.Type
	if typ.ID == schema.TypeChar || typ.ID == schema.TypeBit { // the stored text omits the padding, which can be megabytes
		typ = pgtype.Unmodified(typ)
	}
	text, err := AbsoluteLiteral(&t.Literals, text, typ)
	if err != nil {
		return err
	}
	v, err := textio.ParseText(&t.Literals, []byte(text), typ)
	if err != nil {
		return err
	}
	switch {
	case v.Type.List:
		if v.Type.Elem().IsText() { // quote the elements as PostgreSQL does, because schema tools compare the text
			text = textio.FormatValue(&fn.Context{}, v)
		}
		f.Computed = sqlquote.Literal(text) + "::" + f.Type.String()
		return nil
	// PostgreSQL accepts spellings such as 'yes' and ' 1', which a stored default cannot have.
	case f.Type.ID == schema.TypeBool:
		text = strconv.FormatBool(v.I != 0)
	case f.Type.IsInteger():
		text = strconv.FormatInt(v.I, 10)
	}
	f.Default, f.HasDefault = text, true
	return nil
}

// constant returns the text of a DEFAULT expression if it is a literal. A literal with a cast
// qualifies only if a column of type typ would store the same value without the cast.
func (t *Table) constant(n *pg.Node, typ schema.Type) (text string, null, ok bool) {
	switch e := n.GetNode().(type) {
	case *pg.Node_AConst:
		// A number such as 2.5 or 1e3 is not valid input for an integer, but the assignment cast
		// rounds it.
		rounded := typ.IsInteger() && strings.ContainsAny(e.AConst.GetFval().GetFval(), ".eE")
		return sql.ConstText(e.AConst), e.AConst.Isnull, !rounded
	case *pg.Node_TypeCast:
		text, null, ok = t.constant(e.TypeCast.Arg, typ)
		return text, null, ok && (null || redundantCast(&t.Literals, text, e.TypeCast.TypeName, typ))
	case *pg.Node_AExpr:
		if e.AExpr.Lexpr == nil && e.AExpr.Name[0].GetString_().GetSval() == "-" {
			text, null, ok = t.constant(e.AExpr.Rexpr, typ)
			return "-" + text, null, ok && typ.IsNumeric() && !strings.HasPrefix(text, "-")
		}
	}
	return "", false, false
}

// redundantCast reports whether a literal has the same value in a column of type typ with and
// without a cast.
func redundantCast(ctx *fn.Context, literal string, cast *pg.TypeName, typ schema.Type) bool {
	via, err := typecheck.TypeOf(cast, fn.Postgres)
	if err != nil {
		return false
	}
	if via.ID == typ.ID && via.Typmod() < 0 {
		return true
	}
	if via.Elem().IsText() && norm.HasClock(typ) && norm.RelativeTime([]byte(literal)) {
		return false // ('now'::text)::date is evaluated for each row, unlike 'now'::date
	}
	v, err := castfn.CastValue(ctx, column.BytesValue(schema.Text, []byte(literal)), via)
	if err == nil {
		v, err = castfn.CastValue(ctx, v, typ)
	}
	if err != nil {
		return false
	}
	direct, err := textio.ParseText(ctx, []byte(literal), typ)
	if err != nil {
		return false
	}
	// Unlike FormatValue, a cast charges for the text.
	v, err = castfn.CastValue(ctx, v, schema.Text)
	direct, directErr := castfn.CastValue(ctx, direct, schema.Text)
	return err == nil && directErr == nil && bytes.Equal(v.B, direct.B)
}

// mergedInput returns a column that partial upserts merge and that the generated column f depends on, or "".
// strategies is the result of Table.MergedBy, or nil if the table has no partial upserts.
func (t *Table) mergedInput(f *schema.Field, strategies []schema.Strategy) string {
	if !Generated(f) || strategies == nil {
		return ""
	}
	for _, i := range storedexpr.ReferencedFields(t.Schema, f.Computed) {
		if strategies[i] != "" {
			return t.Schema.Fields[i].Name
		}
	}
	return ""
}

// checkRules validates generated columns, and rejects defaults and constraints that a stream table
// cannot enforce.
func (t *Table) checkRules() error {
	if err := t.checkGenerated(); err != nil {
		return err
	}
	if t.Type != schema.Realtime {
		return nil
	}
	var strategies []schema.Strategy
	if t.config.PartialUpsert() {
		strategies = (&schema.Table{Schema: t.Schema, Config: t.config}).MergedBy()
	}
	for i := range t.Schema.Fields {
		f := &t.Schema.Fields[i]
		if !t.keepsMeaning(f) && t.computedOnRead(f) && (f.NotNull || f.Type.Length > 0) {
			return sqlerr.New(sqlerr.FeatureNotSupported,
				"NOT NULL and length limits are not supported on this generated column, because it depends on the valid time or system time of a stream table").
				WithDetail("Stream ingestion cannot check column %q when a new record splits the period of an existing row.", f.Name)
		}
		if input := t.mergedInput(f, strategies); input != "" {
			return sqlerr.Unsupported("a generated column that depends on a merged column of a stream table with partial upserts").
				WithDetail("Column %q would be computed from each record, before column %q is merged with its stored value.", f.Name, input).
				WithHint("Compute the value in a view instead.")
		}
		if _, constant := f.ConstantDefault(); f.Computed != "" && !constant && !Generated(f) {
			return sqlerr.Unsupported("a non-constant DEFAULT on a stream table").
				WithHint("To compute column %s from other columns, use GENERATED ALWAYS AS (…) STORED.", f.Name)
		}
	}
	if t.UniqueKey() && t.isUpsertOrDedup() {
		// In an upsert or dedup table, the servers enforce the primary key during ingestion, so
		// writes need no uniqueness check.
		t.config.UniqueKey = false
	}
	if t.UnenforcedKeys && len(t.Keys())+len(t.Schema.ForeignKeys)+len(t.Schema.UniqueIndexes) > 0 {
		t.config.UniqueKey = false
		t.Schema.Uniques, t.Schema.UniqueIndexes, t.Schema.ForeignKeys, t.References = nil, nil, nil, nil
		t.notice("keys are not enforced on stream tables: the primary key is informational, and other keys are ignored")
	}
	switch {
	case t.UniqueKey():
		return sqlerr.Unsupported("a PRIMARY KEY on a stream table").
			WithHint("Use WITH (mode = upsert) to keep the latest row for each key, or WITH (mode = dedup) to drop duplicates.")
	case len(t.Schema.Uniques)+len(t.Schema.UniqueIndexes)+len(t.Schema.ForeignKeys) > 0:
		return sqlerr.Unsupported("a UNIQUE or FOREIGN KEY constraint on a stream table").
			WithHint("Use SET enforce_constraints = off to create the table without the constraint.")
	case len(t.SerialColumns) > 0:
		return sqlerr.Unsupported("a serial or identity column on a stream table").WithHint("Use the _seq column, which holds the sequence number of each row.")
	case len(t.Schema.Checks) > 0 && t.UnenforcedKeys:
		t.Schema.Checks = nil
		t.notice("CHECK constraints are ignored on stream tables")
	case len(t.Schema.Checks) > 0:
		return sqlerr.Unsupported("a CHECK constraint on a stream table").
			WithHint("Use SET enforce_constraints = off to create the table without the constraint.")
	}
	return nil
}
