package grant

import (
	"context"
	"fmt"
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/authz"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/object"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/security/access"
)

// Mask executes CREATE MASK and DROP MASK.
func Mask(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared) (string, error) {
	c := p.Parsed.Command
	if err := env.Authz.CheckDDL(); err != nil {
		return c.Name, err
	}
	if c.Name == "DROP MASK" {
		return c.Name, dropMask(env, ex, c)
	}
	return c.Name, createMask(ctx, env, ex, c)
}

// SecurityLabel executes SECURITY LABEL. The only labels are masks, in the form in which pg_dump reads them
// from the catalog (see catalog.MaskProviderPrefix).
func SecurityLabel(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared) (string, error) {
	const tag = "SECURITY LABEL"
	label := p.Parsed.Node.GetSecLabelStmt()
	name, isMask := strings.CutPrefix(label.Provider, catalog.MaskProviderPrefix)
	if !isMask || label.Objtype != pg.ObjectType_OBJECT_COLUMN {
		return tag, sqlerr.Unsupported("a security label other than a column mask")
	}
	parts := syntax.NameParts(label.Object)
	if len(parts) < 2 {
		return tag, sqlerr.New(sqlerr.SyntaxError, "column name must be qualified")
	}
	text := fmt.Sprintf("CREATE MASK %s ON t (%s) %s", pgtype.QuoteIdent(name), pgtype.QuoteIdent(parts[len(parts)-1]), label.Label)
	parsed, err := env.ParseInner(text)
	if code := sqlerr.Code(err); code == sqlerr.OutOfMemory || code == sqlerr.QueryCanceled {
		return tag, err
	}
	if err != nil || len(parsed) != 1 || parsed[0].Command == nil {
		return tag, sqlerr.New(sqlerr.InvalidParameter, "%q is not a valid mask", label.Label).
			WithHint("The label is the part of CREATE MASK that follows the column. To remove a mask, use DROP MASK.")
	}
	parsed[0].Command.Table = syntax.RangeVarOf(parts[:len(parts)-1])
	return tag, createMask(ctx, env, ex, parsed[0].Command)
}

// createMask executes CREATE MASK.
func createMask(ctx context.Context, env *stmt.Env, ex *stmt.Execution, c *sql.Command) error {
	t, err := findPolicyTable(ctx, env, c.Table)
	if err != nil {
		return err
	}
	m := c.Mask
	f, err := object.FieldFinder(t.table)(m.Column)
	if err != nil {
		return err
	}
	p := access.Policy{Name: m.Name, Roles: m.Roles, Except: m.Except, Reads: map[uint32]string{f.ID: f.Name},
		Mask: &access.Mask{Column: f.ID, Kind: access.MaskKind(m.Kind), Length: m.Length, SQL: m.SQL}}
	if len(p.Roles) == 0 {
		p.Roles = []string{access.Public}
	}
	for _, name := range slices.Concat(p.Roles, p.Except) {
		if _, err := roleNamed(env, &pg.RoleSpec{Rolename: name}, true); err != nil {
			return err
		}
	}
	if err := checkMaskable(t.table, f, p.Mask.Kind); err != nil {
		return err
	}
	if p.Mask.Kind == access.MaskHash {
		p.Mask.Salt = newSalt(env)
	}
	return putPolicy(ctx, env, ex, t, nil, &catalog.PolicyDefinition{Policy: p}, authz.MaskText(&p, t.table, true))
}

// newSalt returns the salt for a hash mask. Masks that administrators create share one salt, so
// that hashed columns can be joined across tables.
func newSalt(env *stmt.Env) string {
	// Only administrators get the shared salt. Other users could use it to hash guessed values and
	// compare them with masked columns.
	if env.Authz.Privileges().Superuser() {
		for _, p := range env.Authz.Privileges().Model().Policies(0) {
			if p.Mask != nil && strings.HasPrefix(p.Mask.Salt, sharedSalt) && env.Authz.Privileges().Model().Owner(p.Table) == "" {
				return p.Mask.Salt
			}
		}
		return sharedSalt + txn.RandomText() + txn.RandomText()
	}
	return txn.RandomText() + txn.RandomText()
}

// sharedSalt is the prefix by which newSalt recognizes the salt that is shared by all hash masks
// that administrators create.
const sharedSalt = "all"

// checkMaskable rejects a kind of mask that does not suit the column.
func checkMaskable(t *schema.Table, f *schema.Field, kind access.MaskKind) error {
	switch x := t.Temporal(); {
	case x != nil && (f.Name == x.ValidFrom || f.Name == x.ValidTo):
		return sqlerr.New(sqlerr.FeatureNotSupported, "cannot mask a valid time column because FOR VALID_TIME would reveal its values")
	case x != nil && (f.Name == x.RowStart || f.Name == x.RowEnd):
		return sqlerr.New(sqlerr.FeatureNotSupported, "cannot mask a system time column because FOR SYSTEM_TIME would reveal its values")
	case slices.Contains(t.SortColumns(), f.ID):
		return sqlerr.New(sqlerr.FeatureNotSupported, "cannot mask a column by which the table is or was sorted because the order of rows would reveal its values")
	case kind == access.MaskTruncate && (!f.Type.IsText() || f.Type.List), kind == access.MaskHash && authz.HashText(f.Type, "") == "NULL":
		return sqlerr.New(sqlerr.DatatypeMismatch, "column %q of type %s cannot be masked AS %s", f.Name, f.Type, strings.ToUpper(string(kind))).
			WithHint("AS (expression) and AS NULL work for all types.")
	}
	return nil
}

// dropMask executes DROP MASK.
func dropMask(env *stmt.Env, ex *stmt.Execution, c *sql.Command) error {
	cmd, err := PolicyToDrop(ex.Ctx, env, ex, c.Table, "mask", c.Mask.Name, c.Mask.MissingOk)
	if cmd == nil {
		return err
	}
	return object.Apply(ex.Ctx, env, ex, ddl.DependentObjects, cmd)
}
