package session

import (
	"context"
	"errors"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan/typecheck"
)

// explainRowType returns an error with SQLSTATE 0A000 if err reports an unknown type that is the
// name of a table or view, which PostgreSQL accepts as a type. It returns other errors unchanged.
func (s *Session) explainRowType(ctx context.Context, err error) error {
	var undefined *typecheck.UndefinedTypeError
	if !errors.As(err, &undefined) {
		return err
	}
	if k, _ := s.txn.Catalog().Find(ctx, s.settings.SearchPath(), "", undefined.Name); k == nil {
		return err
	}
	return sqlerr.New(sqlerr.FeatureNotSupported, "using relation %q as a data type is not supported in this context", undefined.Name)
}
