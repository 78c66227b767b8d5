package ddl

import (
	"regexp"
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/json/jsonmatch"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// pathIndexes is the key in tableIndexConfig that maps jsonb columns to their indexed paths.
const pathIndexes = "jsonPathIndexes"

// indexPath configures an index on the JSON path that expr extracts from the jsonb column f. It
// returns false if expr is not such a path.
func (t *Table) indexPath(x *Index, f *schema.Field, expr *pg.Node) bool {
	for expr.GetTypeCast() != nil {
		expr = expr.GetTypeCast().Arg
	}
	keys, ok := pathKeys(expr)
	if !ok || f.Type != schema.JSONB {
		return false
	}
	path := jsonmatch.FormatKeys(keys)
	if parsed, err := jsonmatch.ParseKeys(path); err != nil || !slices.Equal(parsed, keys) {
		return false
	}
	if x.Paths == nil {
		x.Paths = map[int]string{}
	}
	x.Paths[len(x.Columns)] = path
	x.Columns, x.IDs, x.Lists = append(x.Columns, f.Name), append(x.IDs, f.ID), append(x.Lists, pathIndexes)
	t.setPathIndexed(f.Name, path, true)
	return true
}

// dropPath removes an indexed JSON path from the config, unless one of the indexes in others also
// uses that path.
func (t *Table) dropPath(f *schema.Field, path string, others []*Index) {
	for _, o := range others {
		for i, p := range o.Paths {
			if p == path && o.IDs[i] == f.ID {
				return
			}
		}
	}
	t.setPathIndexed(f.Name, path, false)
}

func (t *Table) setPathIndexed(column, path string, indexed bool) {
	ix := &t.config.Indexing
	paths := ix.JSONPaths[column]
	switch at := slices.Index(paths, path); {
	case indexed == (at >= 0):
	case ix.JSONPaths == nil:
		ix.JSONPaths = map[string][]string{column: {path}}
	case indexed:
		ix.JSONPaths[column] = append(paths, path)
	case len(paths) > 1:
		ix.JSONPaths[column] = slices.Delete(paths, at, at+1)
	default:
		delete(ix.JSONPaths, column)
	}
}

// plainArray matches an array literal without quotes, escapes or nesting.
var plainArray = regexp.MustCompile(`^\{[^{}"\\]+\}$`)

// pathKeys returns the object keys of a JSON path expression that uses ->, ->>, #>, #>> or
// subscripts. For example, doc->'a'->>'b' yields a and b.
func pathKeys(n *pg.Node) (keys []string, ok bool) {
	if x := n.GetAIndirection(); x != nil {
		keys, ok = pathKeys(x.Arg)
		for _, step := range x.Indirection {
			key, isString := stringLiteral(step.GetAIndices().GetUidx())
			keys, ok = append(keys, key), ok && isString
		}
		return keys, ok
	}
	x := n.GetAExpr()
	if len(x.GetName()) != 1 {
		return nil, n.GetColumnRef() != nil
	}
	keys, ok = pathKeys(x.Lexpr)
	text, isString := stringLiteral(x.Rexpr)
	switch x.Name[0].GetString_().GetSval() {
	case "->", "->>":
		return append(keys, text), ok && isString
	case "#>", "#>>":
		for key := range strings.SplitSeq(strings.Trim(text, "{}"), ",") {
			keys = append(keys, strings.TrimSpace(key))
		}
		return keys, ok && plainArray.MatchString(text)
	}
	return nil, false
}

// stringLiteral returns the text of a string literal, which may have a cast.
func stringLiteral(n *pg.Node) (string, bool) {
	if cast := n.GetTypeCast(); cast != nil {
		n = cast.Arg
	}
	s := n.GetAConst().GetSval()
	return s.GetSval(), s != nil
}
