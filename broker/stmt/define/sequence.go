package define

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/object"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/pgname"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan/typecheck"
)

// createSequence executes CREATE SEQUENCE.
func createSequence(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared) (string, error) {
	const tag = "CREATE SEQUENCE"
	c := p.Parsed.Node.GetCreateSeqStmt()
	if syntax.IsTemporary(c.Sequence) {
		return tag, sqlerr.Unsupported("a temporary sequence")
	}
	at, taken, err := object.ResolveUnusedName(ctx, env, ex, c.Sequence, c.IfNotExists)
	if err != nil || taken {
		return tag, err
	}
	seq := &catalog.Sequence{Type: schema.Int64.String(), Increment: 1, Cache: 1}
	if err := sequenceOptions(ctx, env, seq, c.Options, true); err != nil {
		return tag, err
	}
	return tag, object.Create(ctx, env, ex, catalog.KindSequence, at, catalog.Definition{Sequence: seq}, ownerOf(seq), sqlerr.DuplicateTable)
}

// ownerOf returns the dependencies of a sequence: the ID of its OWNED BY table, or nil.
func ownerOf(seq *catalog.Sequence) []uint32 {
	if seq.Table == 0 {
		return nil
	}
	return []uint32{seq.Table}
}

// ownerColumn returns the OWNED BY column of a sequence, or nil.
func ownerColumn(env *stmt.Env, seq *catalog.Sequence) *schema.Field {
	if rel := env.Catalog().ByID(seq.Table); rel != nil {
		if i := rel.Columns.Schema.IndexID(seq.Column); i >= 0 {
			return &rel.Columns.Schema.Fields[i]
		}
	}
	return nil
}

// alterSequence executes ALTER SEQUENCE. Values that brokers have preallocated are discarded, which
// leaves a gap in the sequence.
func alterSequence(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared) (string, error) {
	const tag = "ALTER SEQUENCE"
	a := p.Parsed.Node.GetAlterSeqStmt()
	for attempt := 1; ; attempt++ {
		rel, err := object.FindOrSkip(ctx, env, ex, a.Sequence, a.MissingOk)
		if rel == nil || err != nil {
			return tag, err
		}
		if err := env.Authz.CheckAlter(rel, false); err != nil {
			return tag, err
		}
		if err := object.CheckKind(rel, pg.ObjectType_OBJECT_SEQUENCE); err != nil {
			return tag, err
		}
		cmd, err := changedSequence(ctx, env, rel.Object, a.Options)
		if err != nil {
			return tag, err
		}
		err = object.Apply(ctx, env, ex, sqlerr.SerializationFailure, cmd)
		if env.Txn.DefersCommit() || attempt == stmt.MaxAttempts || !env.CatchUpAfterConflict(ctx, err) {
			return tag, err
		}
	}
}

func changedSequence(ctx context.Context, env *stmt.Env, o *pb.SQLObject, options []*pg.Node) (*pb.Command, error) {
	next := ddl.CopyObject(o, o.Name)
	def, err := catalog.ReadSequence(o)
	if err != nil {
		return nil, err
	}
	seq := &catalog.ResolvedSequence{Sequence: def, Object: o}
	if at := env.Txn.UncommittedSequence(seq); at != nil {
		def.Last, def.Called = at.Last, at.Called
	} else {
		now, err := env.Txn.DDLApplier.AllocateSequence(ctx, o.Id, 1)
		if err != nil {
			return nil, txn.AllocationError(err)
		}
		// The versions also differ if this transaction has renamed the sequence or changed its column.
		// That leaves the values as they are.
		if committed, err := catalog.ReadSequence(now); err != nil {
			return nil, err
		} else if now.Version > o.Version || committed.Last != def.Last || committed.Set != def.Set || committed.Increment != def.Increment {
			return nil, txn.DDLError(api.ErrConflict, sqlerr.SerializationFailure)
		}
		// Record how many sequence values have been allocated, so that the command fails if a
		// concurrent nextval allocates more.
		next.Allocated = now.Allocated
		if now.Allocated > 1 || def.Called {
			def.Last, def.Called = def.LastOf(now.Allocated - 1)
		}
	}
	owner := ownerColumn(env, def)
	if err := sequenceOptions(ctx, env, def, options, false); err != nil {
		return nil, err
	}
	if owner != nil && seq.IsIdentityOf(owner) && slices.ContainsFunc(options, func(n *pg.Node) bool { return n.GetDefElem().Defname == "owned_by" }) {
		return nil, sqlerr.New(sqlerr.FeatureNotSupported, "cannot change ownership of identity sequence")
	}
	// The count of allocated values must be reset, which happens only when the stored definition
	// changes. The options may have changed nothing, so force a difference.
	def.Set++
	next.Uses = ownerOf(def)
	return ddl.PutObjectCommand(next, catalog.Definition{Sequence: def})
}

// sequenceOptions applies the options of CREATE SEQUENCE or ALTER SEQUENCE to seq and validates the
// result.
func sequenceOptions(ctx context.Context, env *stmt.Env, seq *catalog.Sequence, list []*pg.Node, isNew bool) error {
	given := map[string]*pg.DefElem{}
	for _, n := range list {
		d := n.GetDefElem()
		if given[d.Defname] != nil {
			return sqlerr.New(sqlerr.SyntaxError, "conflicting or redundant options")
		}
		given[d.Defname] = d
	}
	typ := schema.Int64
	if d := given["as"]; d != nil {
		var err error
		if typ, err = typecheck.TypeOf(d.Arg.GetTypeName(), fn.Postgres); err != nil {
			return err
		}
		if !typ.IsInteger() {
			return sqlerr.New(sqlerr.InvalidParameter, "sequence type must be smallint, integer, or bigint")
		}
		setSequenceType(seq, typ)
	} else if t, ok := pgtype.ParseTypeName(seq.Type); ok {
		typ = t
	}
	number := func(name string, into *int64) (found bool, err error) {
		d := given[name]
		if d == nil || d.Arg == nil {
			return false, nil
		}
		if *into, err = strconv.ParseInt(ddl.OptionText(d.Arg), 10, 64); err != nil {
			return false, sqlerr.New(sqlerr.InvalidParameter, "invalid value for sequence option %s", strings.ToUpper(name))
		}
		return true, nil
	}
	_, errIncrement := number("increment", &seq.Increment)
	_, errCache := number("cache", &seq.Cache)
	least, most := boundsOf(typ)
	if seq.Increment > 0 {
		least = 1
	} else {
		most = -1
	}
	hasMin, errMin := number("minvalue", &seq.Min)
	hasMax, errMax := number("maxvalue", &seq.Max)
	if !hasMin && (isNew || given["minvalue"] != nil) {
		seq.Min = least
	}
	if !hasMax && (isNew || given["maxvalue"] != nil) {
		seq.Max = most
	}
	hasStart, errStart := number("start", &seq.Start)
	if !hasStart && isNew {
		if seq.Start = seq.Min; seq.Increment < 0 {
			seq.Start = seq.Max
		}
	}
	if isNew {
		seq.Last = seq.Start
	}
	if given["restart"] != nil {
		seq.Last, seq.Called, seq.Set = seq.Start, false, seq.Set+1
	}
	_, errRestart := number("restart", &seq.Last)
	if d := given["cycle"]; d != nil {
		seq.Cycle = d.Arg.GetBoolean().GetBoolval()
	}
	if err := errors.Join(errIncrement, errCache, errMin, errMax, errStart, errRestart); err != nil {
		return sqlerr.New(sqlerr.InvalidParameter, "%w", err)
	}
	least, most = boundsOf(typ)
	switch {
	case seq.Increment == 0:
		return sqlerr.New(sqlerr.InvalidParameter, "INCREMENT must not be zero")
	case seq.Cache < 1:
		return sqlerr.New(sqlerr.InvalidParameter, "CACHE (%d) must be greater than zero", seq.Cache)
	case seq.Min < least || seq.Max > most:
		return sqlerr.New(sqlerr.InvalidParameter, "MINVALUE (%d) or MAXVALUE (%d) is out of range for sequence data type %s", seq.Min, seq.Max, typ)
	case seq.Min >= seq.Max:
		return sqlerr.New(sqlerr.InvalidParameter, "MINVALUE (%d) must be less than MAXVALUE (%d)", seq.Min, seq.Max)
	case seq.Start < seq.Min || seq.Start > seq.Max:
		return sqlerr.New(sqlerr.InvalidParameter, "START value (%d) must be between MINVALUE (%d) and MAXVALUE (%d)", seq.Start, seq.Min, seq.Max)
	case seq.Last < seq.Min || seq.Last > seq.Max:
		return sqlerr.New(sqlerr.InvalidParameter, "RESTART value (%d) must be between MINVALUE (%d) and MAXVALUE (%d)", seq.Last, seq.Min, seq.Max)
	}
	if d := given["owned_by"]; d != nil {
		return ownSequence(ctx, env, seq, syntax.NameParts(d.Arg))
	}
	return nil
}

// ownSequence applies OWNED BY.
func ownSequence(ctx context.Context, env *stmt.Env, seq *catalog.Sequence, name []string) error {
	if len(name) == 1 && strings.EqualFold(name[0], "none") {
		seq.Table, seq.Column = 0, 0
		return nil
	}
	if len(name) < 2 {
		return sqlerr.New(sqlerr.SyntaxError, "invalid OWNED BY option").WithHint("Specify OWNED BY table.column or OWNED BY NONE.")
	}
	rel, err := object.RequireRelation(ctx, env, syntax.RangeVarOf(name[:len(name)-1]))
	if err != nil {
		return err
	}
	if rel.Table == nil || rel.Temporary {
		return sqlerr.New(sqlerr.WrongObjectType, "sequence cannot be owned by relation %q", name[len(name)-2])
	}
	if err := env.Authz.CheckOwner(rel.ID, rel.Raw); err != nil {
		return err
	}
	i := rel.Table.Schema.Index(name[len(name)-1])
	if i < 0 {
		return sqlerr.New(sqlerr.UndefinedColumn, "column %q of relation %q does not exist", name[len(name)-1], name[len(name)-2])
	}
	seq.Table, seq.Column = rel.ID, rel.Table.Schema.Fields[i].ID
	return nil
}

// nameSequences chooses names for the sequences of serial and identity columns. As in PostgreSQL,
// the default is table_column_seq, shortened to fit in an identifier and numbered if that name is taken.
func nameSequences(env *stmt.Env, t *ddl.Table, at object.Name) error {
	chosen := map[string]bool{}
	taken := func(space, name string) bool {
		return chosen[schema.FoldName(schema.JoinSchema(space, name))] || isNameTaken(env, space, name)
	}
	for i := range t.SerialColumns {
		n := &t.SerialColumns[i]
		v := &pg.RangeVar{Schemaname: at.Schema, Relname: pgname.Unused(at.Raw, n.Column, "seq", func(name string) bool { return taken(at.Schema, name) })}
		own := func(o *pg.Node) bool { return o.GetDefElem().Defname == "sequence_name" }
		if k := slices.IndexFunc(n.Options, own); k >= 0 {
			v = syntax.RangeVarOf(syntax.NameParts(n.Options[k].GetDefElem().Arg))
			n.Options = slices.DeleteFunc(slices.Clone(n.Options), own)
		}
		name, err := object.ResolveNewName(env, v.Schemaname, v.Relname, -1)
		if err != nil {
			return err
		}
		if taken(name.Schema, name.Base) {
			return ddl.DuplicateRelationError(name.Base)
		}
		n.Sequence, chosen[schema.FoldName(name.Raw)] = name.Raw, true
		t.SetSequence(n.Column, catalog.QualifiedName(n.Sequence))
	}
	return nil
}

// createSequences creates the sequences of the new serial and identity columns of t. table is the
// stored table. names maps the columns of t to those of table where their names differ.
func createSequences(ctx context.Context, env *stmt.Env, ex *stmt.Execution, t *ddl.Table, table *schema.Table, names map[string]string) error {
	var cmds []*pb.Command // one request, because each request of a transaction repeats all earlier commands
	for _, n := range t.SerialColumns {
		seq, err := newSequence(ctx, env, n)
		if err != nil {
			return err
		}
		seq.Table, seq.Column = table.ID, table.Schema.Fields[table.Schema.Index(cmp.Or(names[n.Column], n.Column))].ID
		o := &pb.SQLObject{Kind: catalog.KindSequence, Name: n.Sequence, Uses: []uint32{table.ID}, Owner: env.Authz.User}
		cmd, err := ddl.PutObjectCommand(o, catalog.Definition{Sequence: seq})
		if err != nil {
			return err
		}
		cmds = append(cmds, cmd)
	}
	return object.Apply(ctx, env, ex, sqlerr.DuplicateTable, cmds...)
}

// changeSequences applies options to the sequences of a table's identity columns. The transaction must
// have the table's new definition, because a type change gives a column another ID.
func changeSequences(ctx context.Context, env *stmt.Env, ex *stmt.Execution, table uint32, changes []ddl.SequenceChange) error {
	for _, c := range changes {
		names := env.Catalog()
		var seq *catalog.ResolvedSequence
		if rel := names.ByTableID(table); rel != nil {
			if i := rel.Table.Schema.Index(c.Column); i >= 0 {
				seq = names.SequenceOf(table, &rel.Table.Schema.Fields[i])
			}
		}
		if seq == nil {
			return sqlerr.New(sqlerr.ObjectNotInState, "identity column %q does not own a sequence", c.Column).WithHint("Use ALTER SEQUENCE instead.")
		}
		cmd, err := changedSequence(ctx, env, seq.Object, c.Options)
		if err != nil {
			return err
		}
		if err := object.Apply(ctx, env, ex, sqlerr.SerializationFailure, cmd); err != nil {
			return err
		}
	}
	return nil
}

// newSequence returns the definition of the sequence for a serial or identity column.
func newSequence(ctx context.Context, env *stmt.Env, n ddl.SerialColumn) (*catalog.Sequence, error) {
	if n.Like != nil {
		rel, err := object.RequireRelation(ctx, env, n.Like)
		if err != nil {
			return nil, err
		}
		s := rel.Columns.Schema
		if i := s.Index(n.Column); i >= 0 {
			if from := env.Catalog().SequenceOf(rel.ID, &s.Fields[i]); from != nil {
				seq := *from.Sequence
				seq.Last, seq.Called, seq.Set = seq.Start, false, 0
				return &seq, nil
			}
		}
	}
	seq := &catalog.Sequence{Type: n.Type.String(), Increment: 1, Cache: 1}
	return seq, sequenceOptions(ctx, env, seq, n.Options, true)
}

// followColumn returns the command that makes f, a column whose type has changed, the owner of its
// sequence again. As in PostgreSQL, the sequence of an identity column takes the new type.
func followColumn(env *stmt.Env, seq *catalog.ResolvedSequence, f *schema.Field) (*pb.Command, error) {
	def := *seq.Sequence
	def.Column = f.ID
	if at := env.Txn.UncommittedSequence(seq); at != nil {
		def.Last, def.Called = at.Last, at.Called
	}
	if seq.IsIdentityOf(f) {
		setSequenceType(&def, f.Type)
		if least, most := boundsOf(f.Type); min(def.Min, def.Start, def.Last) < least || max(def.Max, def.Start, def.Last) > most {
			return nil, sqlerr.New(sqlerr.InvalidParameter, "the values of sequence %q are out of range for data type %s", seq.Object.Name, f.Type)
		}
	}
	cmd, err := ddl.PutObjectCommand(ddl.CopyObject(seq.Object, seq.Object.Name), catalog.Definition{Sequence: &def})
	cmd.GetPutObject().KeepAllocated = true
	return cmd, err
}

// setSequenceType changes the type of a sequence. As in PostgreSQL, a limit changes with it only if it was the
// limit of the old type.
func setSequenceType(seq *catalog.Sequence, typ schema.Type) {
	was, _ := pgtype.ParseTypeName(seq.Type)
	wasLeast, wasMost := boundsOf(was)
	least, most := boundsOf(typ)
	if seq.Min == wasLeast {
		seq.Min = least
	}
	if seq.Max == wasMost {
		seq.Max = most
	}
	seq.Type = typ.String()
}

// boundsOf returns the range of an integer type.
func boundsOf(t schema.Type) (least, most int64) {
	switch t.ID {
	case schema.TypeInt16:
		return math.MinInt16, math.MaxInt16
	case schema.TypeInt32:
		return math.MinInt32, math.MaxInt32
	}
	return math.MinInt64, math.MaxInt64
}
