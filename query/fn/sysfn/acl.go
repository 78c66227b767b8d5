package sysfn

import (
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
)

// privilegeNames maps the letters of an ACL item to privilege names.
var privilegeNames = map[rune]string{
	'r': "SELECT", 'a': "INSERT", 'w': "UPDATE", 'd': "DELETE", 'D': "TRUNCATE", 'x': "REFERENCES", 't': "TRIGGER", 'X': "EXECUTE",
	'U': "USAGE", 'C': "CREATE", 'T': "TEMPORARY", 'c': "CONNECT", 's': "SET", 'A': "ALTER SYSTEM",
}

// explodeACL implements aclexplode, which returns one row per privilege. An ACL item has the form
// grantee=letters/grantor. A * after a letter is the grant option, and an empty grantee is PUBLIC.
func explodeACL(ctx *fn.Context, args []column.Value) (*column.Batch, error) {
	oid := schema.OID
	grantor, grantee, name, grantable := ctx.NewVector(oid), ctx.NewVector(oid), ctx.NewVector(schema.Text), ctx.NewVector(schema.Bool)
	role := func(name string) column.Value {
		id := uint32(0)
		if ctx.Session != nil {
			id, _ = ctx.Session.LookupRole(name)
		}
		return column.IntValue(oid, int64(id))
	}
	items := args[0].List
	for i := 0; !args[0].Null && i < items.N; i++ {
		if items.IsNull(i) {
			return nil, sqlerr.New("22004", "ACL arrays must not contain null values")
		}
		to, rest, _ := strings.Cut(string(items.Bytes(i)), "=")
		letters, by, _ := strings.Cut(rest, "/")
		const rowBytes = 40
		if err := ctx.CheckMemory(int64(name.N+len(letters)) * rowBytes); err != nil {
			return nil, err
		}
		grantorID, granteeID := role(by), role(to)
		for at, letter := range letters {
			if letter == '*' {
				continue
			}
			if privilegeNames[letter] == "" {
				return nil, sqlerr.New(sqlerr.InvalidText, "invalid mode character %q in an ACL item", letter)
			}
			grantor.Append(grantorID)
			grantee.Append(granteeID)
			name.AppendString(privilegeNames[letter])
			grantable.Append(column.BoolValue(strings.HasPrefix(letters[at+1:], "*")))
		}
	}
	return &column.Batch{N: name.N, Cols: []*column.Vector{grantor, grantee, name, grantable}}, nil
}

// optionsTable implements pg_options_to_table, which returns one row per name=value element.
func optionsTable(_ *fn.Context, args []column.Value) (*column.Batch, error) {
	name, value := column.New(schema.Text, 0), column.New(schema.Text, 0)
	items := args[0].List
	for i := 0; !args[0].Null && i < items.N; i++ {
		if items.IsNull(i) {
			continue
		}
		key, text, given := strings.Cut(string(items.Bytes(i)), "=")
		name.AppendString(key)
		if given {
			value.AppendString(text)
		} else {
			value.AppendNull()
		}
	}
	return &column.Batch{N: name.N, Cols: []*column.Vector{name, value}}, nil
}
