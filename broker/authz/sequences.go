package authz

import (
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/security/access"
)

// Sequence returns a sequence if the session has any of the given privileges on it. INSERT on the
// owning table implies USAGE.
func (az *Checker) Sequence(oid uint32, some access.Privileges) (*catalog.ResolvedSequence, error) {
	privileges := az.Privileges()
	if author := privileges.Author(); author != nil {
		if _, err := az.sequenceFor(author, oid, some); err != nil {
			return nil, err
		}
	}
	return az.sequenceFor(privileges, oid, some)
}

// sequenceFor is like Sequence, but checks rights instead of the session's privileges.
func (az *Checker) sequenceFor(privileges *access.EffectivePrivileges, oid uint32, some access.Privileges) (*catalog.ResolvedSequence, error) {
	seq := az.catalog().Sequence(oid)
	if seq == nil {
		name, _ := az.catalog().RegclassName(az.settings.SearchPath(), oid)
		return nil, sqlerr.New(sqlerr.WrongObjectType, "%q is not a sequence", name)
	}
	o, ok := az.catalog().Protected(oid)
	if !ok || privileges.On(o, 0)&some != 0 {
		return seq, nil
	}
	for _, id := range seq.Object.Uses {
		if t, ok := az.catalog().Protected(catalog.OID(id)); ok && some.Has(access.Usage) && privileges.OnAnyColumn(t).Has(access.Insert) {
			return seq, nil
		}
	}
	return nil, Denied(o)
}
