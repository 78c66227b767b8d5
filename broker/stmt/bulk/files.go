package bulk

import (
	"context"
	"net/url"
	"path"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/hive"
	"github.com/alluviumdb/alluvium/internal/objstore"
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

// openDestination opens the location that COPY TO writes to. It refuses one that overlaps the deep
// store, where the cluster could mistake the files for its own, delete them, or miss them in an erasure.
func openDestination(ctx context.Context, env *stmt.Env, address string) (objstore.Store, string, error) {
	if env.DeepStoreURI != nil {
		switch deep := env.DeepStoreURI(); {
		case deep == "":
			return nil, "", sqlerr.New(sqlerr.CannotConnectNow, "cannot COPY to files before this broker has reached a controller")
		case overlaps(address, deep):
			return nil, "", sqlerr.New(sqlerr.InvalidParameter, "COPY destination %s overlaps the deep store", address).
				WithHint("Use a prefix outside the deep store.")
		}
	}
	return env.Files.Open(ctx, address)
}

// overlaps reports whether one of two s3:// or file:// locations contains the other.
func overlaps(a, b string) bool {
	a, b = canonicalLocation(a), canonicalLocation(b)
	return strings.HasPrefix(a, b) || strings.HasPrefix(b, a)
}

// canonicalLocation returns a location without options or redundant path elements, and with a final slash.
func canonicalLocation(address string) string {
	u, err := url.Parse(address)
	if err != nil {
		return address
	}
	return u.Scheme + "://" + strings.TrimSuffix(u.Host+path.Clean("/"+u.Path), "/") + "/"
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
