package authz

import (
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/internal/security/access"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Sequence returns a sequence if the session has any of the given privileges on it. INSERT on the
// owning table implies USAGE.
func (az *Checker) Sequence(oid uint32, some access.Privileges) (*catalog.ResolvedSequence, error) {
	rights := az.Rights()
	if author := rights.Author(); author != nil {
		if _, err := az.sequenceFor(author, oid, some); err != nil {
			return nil, err
		}
	}
	return az.sequenceFor(rights, oid, some)
}

// sequenceFor is like Sequence, but checks rights instead of the session's privileges.
func (az *Checker) sequenceFor(rights *access.Rights, oid uint32, some access.Privileges) (*catalog.ResolvedSequence, error) {
	q := az.catalog().Sequence(oid)
	if q == nil {
		name, _ := az.catalog().RegclassName(oid)
		return nil, sqlerr.New(sqlerr.WrongObjectType, "%q is not a sequence", name)
	}
	o, ok := az.catalog().Protected(oid)
	if !ok || rights.On(o, 0)&some != 0 {
		return q, nil
	}
	for _, id := range q.Object.Uses {
		if t, ok := az.catalog().Protected(catalog.OID(id)); ok && some.Has(access.Usage) && rights.OnAnyColumn(t).Has(access.Insert) {
			return q, nil
		}
	}
	return nil, Denied(o)
}
