// Package sysfn implements system information and administration functions: session state, catalog
// lookups, privileges, sequences and advisory locks. Functions that use fn.Session run only on
// brokers.
package sysfn

import "github.com/alluviumdb/alluvium/query/fn"

// Register adds the functions of this package to r.
func Register(r *fn.Registry) {
	registerRowID(r)
	registerAdministration(r)
	registerSession(r)
	registerHistory(r)
	registerCatalogInfo(r)
}
