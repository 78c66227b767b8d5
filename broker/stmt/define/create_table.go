package define

import (
	"context"
	"time"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/object"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// createTable executes CREATE TABLE.
func createTable(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared) (string, error) {
	const tag = "CREATE TABLE"
	c := p.Parsed.Node.GetCreateStmt()
	sources := map[*pg.RangeVar]*catalog.ResolvedRelation{}
	like := func(v *pg.RangeVar) (*schema.Table, error) {
		rel, err := object.RequireRelation(ctx, env, v)
		if err != nil {
			return nil, err
		}
		sources[v] = rel
		if x := env.Txn.Temps.Find(v.Relname); rel.Temporary && x != nil {
			return x.Table, nil // the catalog has only the names and types of its columns
		}
		return rel.Columns, nil
	}
	if syntax.IsTemporary(c.Relation) {
		if p.Parsed.Versioning() != nil {
			return tag, sqlerr.Unsupported("a temporary table with system versioning")
		}
		return tag, createTemporary(ctx, env, ex, c, like)
	}
	if c.Relation.Relpersistence == "u" {
		ex.Notice("NOTICE", sqlerr.SuccessfulCompletion, "UNLOGGED has no effect: the table is as durable as any other")
	}
	at, taken, err := object.ResolveUnusedName(ctx, env, ex, c.Relation, c.IfNotExists)
	if err != nil || taken {
		return tag, err
	}
	t := ddl.New(at.Raw)
	t.UnenforcedKeys = !env.Settings.Bool("enforce_constraints")
	t.Versioning = p.Parsed.Versioning()
	setTakenNames(env, t, at.Raw, nil)
	limitTable(ctx, env, ex, t)
	if err := t.Create(c, like); err != nil {
		return tag, err
	}
	if err := resolveForeignKeys(ctx, env, t, at.Raw); err != nil {
		return tag, err
	}
	return tag, createWithAttachments(ctx, env, ex, t, at, likeClauses(c), sources)
}

// limitTable subjects the definition of t to the statement's memory limit, to its cancellation and to the
// user's limits. A statement must call it before it adds columns or sets options.
func limitTable(ctx context.Context, env *stmt.Env, ex *stmt.Execution, t *ddl.Table) {
	t.Literals = fn.Context{Context: ctx, Memory: ex.Memory, NowMicros: ex.FnCtx.NowMicros, Zone: ex.FnCtx.Zone, Styles: ex.FnCtx.Styles}
	t.Interrupt = func() error {
		if err := context.Cause(ctx); err != nil {
			return err
		}
		// Naming a constraint takes time quadratic in their number, and the controllers never see a temporary table.
		if err := t.Schema.CheckConstraintCounts(); err != nil {
			return sqlerr.New(sqlerr.InvalidParameter, "%w", err)
		}
		return env.Authz.CheckTableSize(len(t.Schema.Fields), t.OptionBytes)
	}
}

// likeClauses returns the LIKE clauses that copy catalog objects.
func likeClauses(c *pg.CreateStmt) (out []*pg.TableLikeClause) {
	for _, n := range c.TableElts {
		if l := n.GetTableLikeClause(); l.GetOptions()&(ddl.LikeComments|ddl.LikeIndexes) != 0 {
			out = append(out, l)
		}
	}
	return out
}

// createWithAttachments creates a table together with its sequences, and with the comments and
// indexes that its LIKE clauses include. sources holds the relations whose columns the clauses have copied.
func createWithAttachments(
	ctx context.Context, env *stmt.Env, ex *stmt.Execution, t *ddl.Table, at object.Name,
	likes []*pg.TableLikeClause, sources map[*pg.RangeVar]*catalog.ResolvedRelation,
) error {
	if err := nameSequences(env, t, at); err != nil {
		return err
	}
	if err := bindDefinition(ctx, env, t, nil); err != nil {
		return err
	}
	if len(t.SerialColumns)+len(likes) == 0 {
		return addTable(ctx, env, ex, t, at)
	}
	return env.Txn.Atomically(ctx, func() error {
		rel, err := addPendingTable(ctx, env, ex, t, at, nil)
		if err != nil {
			return err
		}
		err = createSequences(ctx, env, ex, t, rel.Table, nil)
		for _, l := range likes {
			if err == nil && l.Options&ddl.LikeComments != 0 {
				err = copyComments(ctx, env, ex, sources[l.Relation], rel)
			}
			if err == nil && l.Options&ddl.LikeIndexes != 0 {
				err = copyIndexes(ctx, env, ex, sources[l.Relation], rel)
			}
		}
		return err
	})
}

// copyComments copies the comments on the columns of a relation to the same columns of a new table.
func copyComments(ctx context.Context, env *stmt.Env, ex *stmt.Execution, from, to *catalog.ResolvedRelation) error {
	s := to.Table.Schema
	for i, f := range from.Columns.Schema.Fields {
		text, _ := env.Catalog().Description(catalog.OID(from.ID), int32(i+1))
		if err := putComment(ctx, env, ex, to.ID, s.Fields[s.Index(f.Name)].ID, text); err != nil {
			return err
		}
	}
	return nil
}

// copyIndexes repeats the CREATE INDEX statements of a relation for a new table, with new names.
func copyIndexes(ctx context.Context, env *stmt.Env, ex *stmt.Execution, from, to *catalog.ResolvedRelation) error {
	for o := range indexesOf(env, from.ID) {
		text, ok := env.Catalog().IndexDef(catalog.OID(o.Id), 0)
		if !ok {
			continue // the columns of the index have been dropped
		}
		parsed, err := plan.ParseStored(text, false)
		if err != nil {
			return err
		}
		x := parsed[0].Node.GetIndexStmt()
		x.Idxname, x.Relation = "", syntax.PermanentTableRef(to.Table, "")
		if err := addIndex(ctx, env, ex, x, false); err != nil {
			return err
		}
	}
	return nil
}

// addTable creates a table. In a transaction the table must exist immediately to accept writes, so
// it is created under a hidden name and renamed by the commit.
func addTable(ctx context.Context, env *stmt.Env, ex *stmt.Execution, t *ddl.Table, at object.Name) error {
	if env.Txn.DefersCommit() {
		_, err := addPendingTable(ctx, env, ex, t, at, nil)
		return err
	}
	object.ReportNotices(ex, t)
	create := ddl.CreateTableCommand(tableOf(t))
	create.ExpectedTables = t.ReferencedIDs
	return object.Apply(ctx, env, ex, sqlerr.DuplicateTable, create)
}

// addPendingTable creates a table inside a transaction, under a hidden name until the commit.
// Unless the new table specifies an encryption key, it inherits the key of the table passed as
// keyed, which may be nil. Inheriting a key needs no privilege.
func addPendingTable(
	ctx context.Context, env *stmt.Env, ex *stmt.Execution, t *ddl.Table, at object.Name, keyed *schema.Table,
) (*catalog.ResolvedRelation, error) {
	object.ReportNotices(ex, t)
	hidden := at.Raw + "~" + txn.RandomText()
	if err := t.Rename(hidden); err != nil {
		return nil, err
	}
	tab := tableOf(t)
	tab.Pending = &pb.PendingTable{Broker: env.Txn.DDLApplier.Broker(), TimeMicros: time.Now().UnixMicro()}
	create := ddl.CreateTableCommand(tab)
	if err := object.Admit(ctx, env, create); err != nil {
		return nil, err
	}
	// The command does not see the transaction's own roles and schemas. The rename has the same expectations.
	create.ExpectedRoles, create.ExpectedSchemas = nil, nil
	t.InheritKey(keyed)
	_, tab.ConfigJson = t.Stored()
	res, err := env.Txn.DDLApplier.ApplyDDL(ctx, env.Txn.NewDDLRequest(create))
	if err != nil {
		return nil, txn.DDLError(err, sqlerr.DuplicateTable)
	}
	inTransaction := false
	defer func() {
		if !inTransaction {
			env.Txn.DDLApplier.Abandon(hidden)
		}
	}()
	made := createdTable(res, hidden)
	if made == nil {
		return nil, sqlerr.New(sqlerr.InternalError, "the controller did not return the ID of the new table")
	}
	before := env.Txn.Savepoint()
	rename := ddl.RenameTableCommand(made.Id, made.Version, at.Raw)
	rename.ExpectedTables = t.ReferencedIDs // the foreign keys take effect with the rename
	err = object.Apply(ctx, env, ex, sqlerr.DuplicateTable, rename)
	if err != nil || env.Txn.Savepoint() == before {
		return nil, err
	}
	inTransaction = true
	env.Txn.OnRollback(before, func() {
		env.Txn.DDLApplier.Abandon(hidden)
		env.Txn.ForgetReads(made.Id)
	})
	return object.TableByID(env, made.Id, at.Raw)
}

func createdTable(res *pb.ApplyDDLResponse, name string) *pb.Table {
	for _, c := range res.Changes {
		if t := c.GetTable(); t.GetName() == name && !c.Deleted {
			return t
		}
	}
	return nil
}

func tableOf(t *ddl.Table) *pb.Table {
	stored, configJSON := t.Stored()
	return &pb.Table{Name: t.Schema.Name, Type: string(t.Type), Schema: stored, ConfigJson: configJSON}
}
