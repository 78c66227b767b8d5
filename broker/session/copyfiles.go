package session

import (
	"context"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/access"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/hive"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Files opens the places that COPY … TO and FROM an address reach: prefixes of S3, and a folder
// of this process if it was given one for that. It is safe for concurrent use.
type Files interface {
	// Open returns the store that an address is in, which the caller closes, and the prefix that
	// it stands for there: empty, or with a slash behind.
	Open(ctx context.Context, address string) (objstore.Store, string, error)
	// Parquet opens an object as rows with the columns of a schema.
	Parquet(ctx context.Context, store objstore.Store, object objstore.Info, s *schema.Schema) (FileRows, error)
	// ParquetColumns reports for each field of a schema whether an object has its column.
	ParquetColumns(ctx context.Context, store objstore.Store, object objstore.Info, s *schema.Schema) ([]bool, error)
}

// FileRows are the rows of a file. A batch is valid until the next call of Next, which returns
// io.EOF behind the last. An error about the contents of the file has a SQLSTATE.
type FileRows interface {
	Next(ctx context.Context) (*column.Batch, error)
	Close() error
}

// SQLSTATEs of files.
const (
	undefinedFile = "58P01"
	duplicateFile = "58P02"
)

// successMark is the object that tells others that all files of a prefix are there.
const successMark = "_SUCCESS"

// checkFileAccess refuses an address that COPY does not reach, or not for this user.
func checkFileAccess(env *Env, c *pg.CopyStmt) error {
	direction := "to"
	if c.IsFrom {
		direction = "from"
	}
	switch {
	case !strings.HasPrefix(c.Filename, "s3://") && !strings.HasPrefix(c.Filename, "file://"):
		return sqlerr.New(sqlerr.InsufficientPrivilege, "COPY %s a file on the server is not allowed", direction).
			WithHint("%s", "Use COPY … "+strings.ToUpper(direction)+` 's3://bucket/prefix/' for S3. For files on the client, use psql's \copy, or STDIN and STDOUT.`)
	case !env.authz.rights().Can(access.Administer):
		return sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied to COPY %s %s", direction, c.Filename).
			WithHint("Only administrators can COPY to or from files. Anyone can COPY to STDOUT.")
	case env.Files == nil:
		return sqlerr.Unsupported("COPY " + direction + " files on this server")
	}
	return nil
}

// dataFile tells objects with rows from marks and hidden ones.
func dataFile(prefix, key string) bool {
	for _, part := range strings.Split(strings.TrimPrefix(key, prefix), "/") {
		if part == "" || hive.Hidden(part) {
			return false
		}
	}
	return true
}
