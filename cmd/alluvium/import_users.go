package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/access"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// pinotUser is a user of one of Pinot's components.
type pinotUser struct {
	Username, Component, Role          string
	Tables, ExcludeTables, Permissions []string
}

func (u *pinotUser) allTables() bool {
	return len(u.Tables) == 0 || slices.ContainsFunc(u.Tables, func(name string) bool { return name == "*" || strings.EqualFold(name, "ALL") })
}

// reads tells whether the user may query a table. Pinot's broker does not look at permissions.
func (u *pinotUser) reads(table string) bool {
	named := func(name string) bool { raw, _ := schema.SplitTableName(name); return raw == table }
	mayRead := u.Component == "BROKER" || len(u.Permissions) == 0 || slices.ContainsFunc(u.Permissions, func(p string) bool { return strings.EqualFold(p, "READ") })
	return mayRead && (u.allTables() || slices.ContainsFunc(u.Tables, named)) && !slices.ContainsFunc(u.ExcludeTables, named)
}

// tableParts has for each table those that a user of Pinot must be let at to query it: the physical tables of a
// logical one, else the table itself.
type tableParts map[string][]string

// partsOf finds the parts of tables. A logical table that is here has them as it is here.
func (m *importer) partsOf(ctx context.Context, tables, theirs, ours []string) (tableParts, error) {
	out := tableParts{}
	for _, name := range tables {
		from := &m.ours
		if !slices.Contains(ours, name) {
			if from = &m.pinot; !slices.Contains(theirs, name) {
				out[name] = []string{name}
				continue
			}
		}
		var config schema.LogicalTable
		if err := from.do(ctx, http.MethodGet, "/logicalTables/"+url.PathEscape(name), nil, &config); err != nil {
			return nil, fmt.Errorf("logical table %s: %w", name, err)
		}
		for part := range config.Tables {
			raw, _ := schema.SplitTableName(part)
			out[name] = append(out[name], raw)
		}
	}
	return out, nil
}

// roleOf returns the document of /v1/roles for a user of Pinot's components, and what it may do in words. Only who
// administers all tables at the controller becomes an administrator; others read what the broker let them.
func roleOf(components map[string]*pinotUser, parts tableParts) (doc map[string]any, words string) {
	doc = map[string]any{"login": true}
	if u := components["CONTROLLER"]; u != nil && u.Role == "ADMIN" && u.allTables() && len(u.ExcludeTables) == 0 {
		doc["admin"] = true
		return doc, "administrator"
	}
	u := cmp.Or(components["BROKER"], components["CONTROLLER"])
	if u == nil {
		return doc, "can read no tables"
	}
	if len(u.ExcludeTables) == 0 && u.reads("") {
		doc["memberOf"] = []string{access.Analyst}
		return doc, "can read all tables"
	}
	var grants []map[string]any
	tables := slices.DeleteFunc(slices.Sorted(maps.Keys(parts)), func(name string) bool {
		return slices.ContainsFunc(parts[name], func(part string) bool { return !u.reads(part) })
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

// users makes those of Pinot that this cluster lacks, with rights on some of its tables. Pinot tells no password: each gets a new one,
// which is in the file before it counts.
func (m *importer) users(ctx context.Context, tables tableParts) error {
	var theirs struct{ Users map[string]*pinotUser }
	if err := m.pinot.do(ctx, http.MethodGet, "/users", nil, &theirs); err != nil {
		return fmt.Errorf("could not list Pinot's users: %w", err)
	}
	var ours struct{ Roles []struct{ RoleName string } }
	if err := m.ours.do(ctx, http.MethodGet, "/v1/roles", nil, &ours); err != nil {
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
		case m.yes:
			if err := m.makeUser(ctx, name, doc); err != nil {
				return fmt.Errorf("user %s: %w", name, err)
			}
		}
		fmt.Fprintf(m.out, "user %s: %s\n", name, words)
	}
	return nil
}

func (m *importer) makeUser(ctx context.Context, name string, doc map[string]any) error {
	f, err := os.OpenFile(m.passwords, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	doc["password"] = rand.Text()
	_, err = fmt.Fprintf(f, "%s:%s\n", name, doc["password"])
	if err = cmp.Or(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	body, err := json.Marshal(doc)
	if err != nil {
		return err
	}
	return m.ours.do(ctx, http.MethodPut, "/v1/roles/"+url.PathEscape(name), body, nil)
}
