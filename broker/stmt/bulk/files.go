package bulk

import (
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/hive"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/security/access"
)

// SQLSTATEs for file access errors.
const (
	undefinedFile = "58P01"
	duplicateFile = "58P02"
)

// successMark is the marker object that signals a complete export.
const successMark = "_SUCCESS"

// checkFileAccess checks that COPY supports the URL and that the user is an administrator.
func checkFileAccess(env *stmt.Env, c *pg.CopyStmt) error {
	direction := "to"
	if c.IsFrom {
		direction = "from"
	}
	switch {
	case !strings.HasPrefix(c.Filename, "s3://") && !strings.HasPrefix(c.Filename, "file://"):
		return sqlerr.New(sqlerr.InsufficientPrivilege, "COPY %s a file on the server is not allowed", direction).
			WithHint("%s", "Use COPY … "+strings.ToUpper(direction)+
				` 's3://bucket/prefix/' for S3. For files on the client, use psql's \copy, or STDIN and STDOUT.`)
	case !env.Authz.Privileges().Can(access.Administer):
		return sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied to COPY %s %s", direction, c.Filename).
			WithHint("Only administrators can COPY to or from files. Anyone can COPY to STDOUT.")
	case env.Files == nil:
		return sqlerr.Unsupported("COPY " + direction + " files on this server")
	}
	return nil
}

// dataFile reports whether an object holds data, as opposed to being a marker or a hidden file.
func dataFile(prefix, key string) bool {
	for _, part := range strings.Split(strings.TrimPrefix(key, prefix), "/") {
		if part == "" || hive.Hidden(part) {
			return false
		}
	}
	return true
}
