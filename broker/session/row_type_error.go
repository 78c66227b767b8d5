package session

import (
	"context"
	"errors"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan/typecheck"
)

// explainRowType turns "type does not exist" into "feature not supported" if the unknown type is
// the name of a table or view. PostgreSQL accepts such a name as a row type, so the original
// message would be misleading. Other errors are returned unchanged.
func (s *Session) explainRowType(ctx context.Context, err error) error {
	var undefined *typecheck.UndefinedTypeError
	if !errors.As(err, &undefined) {
		return err
	}
	if rel, _ := s.txn.Catalog().Find(ctx, s.settings.SearchPath(), "", undefined.Name); rel == nil {
		return err
	}
	return sqlerr.New(sqlerr.FeatureNotSupported, "using relation %q as a data type is not supported in this context", undefined.Name)
}
