package define

import (
	"slices"
	"strings"
	"time"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/settings"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/object"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// maxCacheTime bounds how long an endpoint can return rows that have been deleted.
const maxCacheTime = time.Hour

// endpointOption parses a SET clause of CREATE FUNCTION.
func endpointOption(set *pg.VariableSetStmt, def *catalog.Definition) error {
	name := strings.ToLower(set.Name)
	if set.Kind != pg.VariableSetKind_VAR_SET_VALUE || name != catalog.SettingPublished && name != catalog.SettingCacheTime {
		return sqlerr.Unsupported("function option SET").
			WithHint("A function can set only %s and %s, each to a value.", catalog.SettingPublished, catalog.SettingCacheTime)
	}
	value, err := settings.JoinArguments(set.Args)
	if err != nil {
		return err
	}
	if name == catalog.SettingPublished {
		var ok bool
		if def.Published, ok = settings.ParseBool(value); !ok {
			return sqlerr.New(sqlerr.InvalidParameter, "%s must be on or off, not %q", name, value)
		}
		return nil
	}
	if def.CacheTime, err = time.ParseDuration(value); err != nil || def.CacheTime < 0 || def.CacheTime > maxCacheTime {
		return sqlerr.New(sqlerr.InvalidParameter, "%s must be a duration of at most one hour, such as '30s' or '5m', not %q", name, value)
	}
	return nil
}

// checkEndpoint checks that a URL can identify every published function and its parameters once def
// is stored under the name at. replaces is the ID of the function that def replaces, or 0.
func checkEndpoint(env *stmt.Env, at object.Name, def *catalog.Definition, replaces uint32) error {
	if def.Published || env.Catalog().Endpoint(at.Schema, at.Base) != nil {
		for _, f := range env.Catalog().Functions(at.Schema, at.Base) {
			if catalog.ObjectID(f.OID) != replaces {
				return sqlerr.New(ddl.DuplicateFunction, "published function %q cannot be overloaded", at.Base).
					WithHint("Drop the existing function first, or choose another name.")
			}
		}
	}
	if !def.Published {
		if def.CacheTime > 0 {
			return sqlerr.New(ddl.InvalidFunction, "%s requires %s = on", catalog.SettingCacheTime, catalog.SettingPublished)
		}
		return nil
	}
	for _, a := range def.Args {
		if a.Name == "" {
			return sqlerr.New(ddl.InvalidFunction, "every parameter of a published function must have a name")
		}
	}
	for i, c := range def.Columns {
		if slices.ContainsFunc(def.Columns[:i], func(other catalog.Column) bool { return other.Name == c.Name }) {
			return sqlerr.New(ddl.InvalidFunction, "result column name %q used more than once", c.Name)
		}
	}
	return nil
}
