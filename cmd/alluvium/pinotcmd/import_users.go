package pinotcmd

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/access"
)

// pinotUser is a Pinot user entry. Pinot has a separate entry for each component (controller,
// broker or server) that the user can access.
type pinotUser struct {
	Username, Component, Role          string
	Tables, ExcludeTables, Permissions []string
}

func (u *pinotUser) allTables() bool {
	return len(u.Tables) == 0 || slices.ContainsFunc(u.Tables, func(name string) bool { return name == "*" || strings.EqualFold(name, "ALL") })
}

// canRead reports whether the user may query a table. Pinot's broker ignores Permissions.
func (u *pinotUser) canRead(table string) bool {
	named := func(name string) bool { raw, _ := schema.SplitTableName(name); return raw == table }
	mayRead := u.Component == "BROKER" || len(u.Permissions) == 0 ||
		slices.ContainsFunc(u.Permissions, func(p string) bool { return strings.EqualFold(p, "READ") })
	return mayRead && (u.allTables() || slices.ContainsFunc(u.Tables, named)) && !slices.ContainsFunc(u.ExcludeTables, named)
}

// physicalTables maps each table to the tables that a Pinot user needs access to in order to query
// it: the physical tables of a logical table, and otherwise the table itself.
type physicalTables map[string][]string

// resolvePhysicalTables builds the physicalTables map for the given tables. theirs and ours list
// the logical tables in Pinot and in Alluvium, respectively. If both define a table, Alluvium's
// definition takes precedence.
func (im *importer) resolvePhysicalTables(ctx context.Context, tables, theirs, ours []string) (physicalTables, error) {
	out := physicalTables{}
	for _, name := range tables {
		from := &im.ours
		if !slices.Contains(ours, name) {
			if from = &im.pinot; !slices.Contains(theirs, name) {
				out[name] = []string{name}
				continue
			}
		}
		var config schema.LogicalTable
		if err := from.Do(ctx, http.MethodGet, "/logicalTables/"+url.PathEscape(name), nil, &config); err != nil {
			return nil, fmt.Errorf("could not read Pinot logical table %s: %w", name, err)
		}
		for part := range config.Tables {
			raw, _ := schema.SplitTableName(part)
			out[name] = append(out[name], raw)
		}
	}
	return out, nil
}

// roleOf converts a user's entries in Pinot's components to a /v1/roles document and a summary of
// its privileges. Only a controller administrator of all tables becomes an administrator. Other
// users can read the tables that Pinot's broker allowed them to.
func roleOf(components map[string]*pinotUser, parts physicalTables) (doc map[string]any, words string) {
	doc = map[string]any{"login": true}
	if u := components["CONTROLLER"]; u != nil && u.Role == "ADMIN" && u.allTables() && len(u.ExcludeTables) == 0 {
		doc["admin"] = true
		return doc, "administrator"
	}
	u := cmp.Or(components["BROKER"], components["CONTROLLER"])
	if u == nil {
		return doc, "can read no tables"
	}
	if len(u.ExcludeTables) == 0 && u.canRead("") {
		doc["memberOf"] = []string{access.Analyst}
		return doc, "can read all tables"
	}
	var grants []map[string]any
	tables := slices.DeleteFunc(slices.Sorted(maps.Keys(parts)), func(name string) bool {
		return slices.ContainsFunc(parts[name], func(part string) bool { return !u.canRead(part) })
	})
	for _, name := range tables {
		grants = append(grants, map[string]any{"on": access.Table, "name": name, "privileges": access.Select.Names()})
		if space, _ := schema.SplitSchema(name); space != "" {
			grants = append(grants, map[string]any{"on": access.Schema, "name": space, "privileges": access.Usage.Names()})
		}
	}
	doc["grants"] = grants
	return doc, "can read " + cmp.Or(strings.Join(tables, ", "), "no tables")
}

// importUsers creates the Pinot users that do not exist in Alluvium, with their table privileges.
// Pinot does not reveal passwords, so each user gets a random one, which is synced to the password
// file before the user is created.
func (im *importer) importUsers(ctx context.Context, tables physicalTables) error {
	var theirs struct{ Users map[string]*pinotUser }
	if err := im.pinot.Do(ctx, http.MethodGet, "/users", nil, &theirs); err != nil {
		return fmt.Errorf("could not list Pinot's users: %w", err)
	}
	var ours struct{ Roles []struct{ RoleName string } }
	if err := im.ours.Do(ctx, http.MethodGet, "/v1/roles", nil, &ours); err != nil {
		return err
	}
	byName := map[string]map[string]*pinotUser{}
	for _, u := range theirs.Users {
		if byName[u.Username] == nil {
			byName[u.Username] = map[string]*pinotUser{}
		}
		byName[u.Username][u.Component] = u
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		doc, words := roleOf(byName[name], tables)
		switch {
		case slices.ContainsFunc(ours.Roles, func(r struct{ RoleName string }) bool { return r.RoleName == name }):
			words = "already exists, skipped"
		case im.yes:
			if err := im.createUser(ctx, name, doc); err != nil {
				return fmt.Errorf("could not create user %s: %w", name, err)
			}
		}
		fmt.Fprintf(im.out, "user %s: %s\n", name, words)
	}
	return nil
}

func (im *importer) createUser(ctx context.Context, name string, doc map[string]any) error {
	f, err := os.OpenFile(im.passwords, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	doc["password"] = rand.Text()
	_, err = fmt.Fprintf(f, "%s:%s\n", name, doc["password"])
	if err = cmp.Or(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	return im.ours.Call(ctx, http.MethodPut, "/v1/roles/"+url.PathEscape(name), doc, nil)
}
