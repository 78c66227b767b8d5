package httpapi

import (
	"encoding/json"
	"errors"
	"io"
	"maps"
	"mime"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/security/auth"
)

// Requester returns the name of the authenticated user.
func Requester(r *http.Request) string { return auth.User(r.Context()) }

// HasWords reports whether name contains all words, ignoring its case. The words must be lowercase.
func HasWords(name string, words []string) bool {
	name = strings.ToLower(name)
	return !slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(name, w) })
}

// SortBy sorts rows by the named key, in descending order if the name starts with "-". An empty
// name leaves the order unchanged.
func SortBy[T any](rows []T, by string, orders map[string]func(a, b *T) int) error {
	if by == "" {
		return nil
	}
	name, down := strings.CutPrefix(by, "-")
	order := orders[name]
	if order == nil {
		return apierr.Invalid("parameter sort: invalid value %q; valid values: %s", name, strings.Join(slices.Sorted(maps.Keys(orders)), ", "))
	}
	slices.SortStableFunc(rows, func(a, b T) int {
		if down {
			a, b = b, a
		}
		return order(&a, &b)
	})
	return nil
}

// PageOf applies the offset and limit parameters. def is the default limit, and 0 means unlimited.
func PageOf[T any](r *http.Request, rows []T, def int) ([]T, error) {
	offset, limit, err := PageParams(r, def)
	if err != nil {
		return nil, err
	}
	rows = rows[min(offset, len(rows)):]
	if limit > 0 {
		rows = rows[:min(limit, len(rows))]
	}
	return rows, nil
}

// PageParams returns the parameters that PageOf applies.
func PageParams(r *http.Request, def int) (offset, limit int, err error) {
	if offset, err = countParam(r, "offset", 0); err == nil {
		limit, err = countParam(r, "limit", def)
	}
	return offset, limit, err
}

func countParam(r *http.Request, name string, def int) (int, error) {
	v := r.URL.Query().Get(name)
	if v == "" {
		return def, nil
	}
	n, err := strconv.Atoi(v)
	if err != nil || n < 0 {
		return 0, apierr.Invalid("parameter %s must be a non-negative number, not %q", name, v)
	}
	return n, nil
}

// ReadBody reads the whole body of a request.
func ReadBody(r *http.Request) ([]byte, error) {
	b, err := io.ReadAll(r.Body)
	var tooLong *http.MaxBytesError
	switch {
	case errors.As(err, &tooLong):
		return nil, api.Errorf(http.StatusRequestEntityTooLarge, "request body exceeds %d bytes", tooLong.Limit)
	case errors.As(err, new(*api.Error)):
		return nil, err
	case err != nil && sqlerr.Code(err) == sqlerr.OutOfMemory:
		return nil, api.Errorf(http.StatusServiceUnavailable, "%v", err)
	case err != nil:
		return nil, apierr.Invalid("could not read request body: %v", err)
	case len(b) == 0:
		return nil, apierr.Invalid("request body is empty")
	}
	return b, nil
}

// BoolParam reads a query parameter that is true or false.
func BoolParam(r *http.Request, name string, def bool) (bool, error) {
	v := r.URL.Query().Get(name)
	if v == "" {
		return def, nil
	}
	b, err := strconv.ParseBool(strings.ToLower(v))
	if err != nil {
		return def, apierr.Invalid("parameter %s must be true or false, not %q", name, v)
	}
	return b, nil
}

// SplitList splits a list at commas and spaces.
func SplitList(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r == ' ' })
}

// ReadJSON decodes the request body into doc, rejecting unknown fields.
func ReadJSON(r *http.Request, doc any) error {
	b, err := ReadBody(r)
	if err != nil {
		return err
	}
	d := json.NewDecoder(strings.NewReader(string(b)))
	d.DisallowUnknownFields()
	if err := d.Decode(doc); err != nil {
		return apierr.Invalid("invalid request body: %s", jsontext.Explain(err))
	}
	return nil
}

// UploadedFile returns the request body, or the first part of a multipart form.
func UploadedFile(r *http.Request) (io.Reader, error) {
	if kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); !strings.HasPrefix(kind, "multipart/") {
		return r.Body, nil
	}
	form, err := r.MultipartReader()
	if err != nil {
		return nil, apierr.Invalid("could not read form: %v", err)
	}
	part, err := form.NextPart()
	if err != nil {
		return nil, apierr.Invalid("the form has no file part: %v", err)
	}
	return part, nil
}
