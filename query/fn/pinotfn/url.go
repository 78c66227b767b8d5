package pinotfn

import (
	"bytes"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/internal/substring"
)

// urlParts holds the raw components of a URL. A missing component is nil.
type urlParts struct{ scheme, user, host, port, path, query, fragment []byte }

// parseURL splits a URL. ok is false for input that Java rejects, such as spaces or an invalid
// percent escape.
func parseURL(b []byte) (u urlParts, ok bool) {
	for k, c := range b {
		if c <= ' ' || c == 0x7f || strings.IndexByte("\"<>\\^`{|}", c) >= 0 || c == '%' && (k+2 >= len(b) || !isHexDigit(b[k+1]) || !isHexDigit(b[k+2])) {
			return u, false
		}
	}
	b, u.fragment, _ = bytes.Cut(b, []byte("#"))
	if end := bytes.IndexAny(b, ":/?"); end >= 0 && b[end] == ':' {
		u.scheme, b = b[:end], b[end+1:]
		if end == 0 || u.scheme[0]|0x20 < 'a' || u.scheme[0]|0x20 > 'z' || len(b) == 0 {
			return u, false
		}
		if b[0] != '/' { // an opaque URL, such as mailto:…
			return u, true
		}
	}
	u.path, u.query, _ = bytes.Cut(b, []byte("?"))
	if rest, has := bytes.CutPrefix(u.path, []byte("//")); has {
		end := bytes.IndexByte(rest, '/')
		if end < 0 {
			end = len(rest)
		}
		u.path = rest[end:]
		u.parseAuthority(rest[:end])
	}
	return u, bytes.IndexByte(u.fragment, '#') < 0
}

func isHexDigit(c byte) bool { return c >= '0' && c <= '9' || c|0x20 >= 'a' && c|0x20 <= 'f' }

// parseAuthority sets user, host and port only if the host is a DNS name or an IP address.
func (u *urlParts) parseAuthority(b []byte) {
	var user, port []byte
	if at := bytes.IndexByte(b, '@'); at >= 0 {
		user, b = b[:at], b[at+1:]
	}
	if at := bytes.LastIndexByte(b, ':'); at > bytes.LastIndexByte(b, ']') {
		b, port = b[:at], b[at+1:]
	}
	odd := func(c byte) bool {
		return c != '.' && c != '-' && (c < '0' || c > '9') && (c|0x20 < 'a' || c|0x20 > 'z')
	}
	if len(b) > 0 && (b[0] == '[' || !slices.ContainsFunc(b, odd)) && len(bytes.Trim(port, "0123456789")) == 0 {
		u.user, u.host, u.port = user, b, port
	}
}

// unescaped decodes percent escapes.
func unescaped(b []byte) []byte {
	if bytes.IndexByte(b, '%') < 0 {
		return b
	}
	s, _ := url.PathUnescape(string(b)) // validated by parseURL
	return wellFormed([]byte(s))
}

// labels returns the last n DNS labels of a host name.
func labels(host []byte, n int) []byte {
	if at, _ := nthIndex(nil, bytes.TrimSuffix(host, []byte(".")), []byte("."), -n); at >= 0 { // cannot fail without a call
		return host[at+1:]
	}
	return host
}

// significantDomain returns the last two labels of a host name in com, net, org or co, and otherwise the
// last three. This is how Pinot finds the "first significant subdomain".
func significantDomain(host []byte) []byte {
	switch string(labels(host, 1)) {
	case "com", "net", "org", "co":
		return labels(host, 2)
	}
	return labels(host, 3)
}

var www = []byte("www.")

// registerPinotURLs registers the URL functions. Extracting a missing component returns NULL.
func registerPinotURLs(r *fn.Registry) {
	for name, part := range map[string]func(u urlParts) []byte{
		"urlprotocol": func(u urlParts) []byte { return u.scheme }, "urldomain": func(u urlParts) []byte { return u.host },
		"urldomainwithoutwww": func(u urlParts) []byte { return bytes.TrimPrefix(u.host, www) },
		"urltopleveldomain":   func(u urlParts) []byte { return labels(u.host, 1) },
		"urlfirstsignificantsubdomain": func(u urlParts) []byte {
			first, _, _ := bytes.Cut(significantDomain(u.host), []byte("."))
			return first
		},
		"cuttofirstsignificantsubdomain": func(u urlParts) []byte { return significantDomain(u.host) },
		"cuttofirstsignificantsubdomainwithwww": func(u urlParts) []byte {
			if short := significantDomain(u.host); !bytes.HasPrefix(u.host, www) || len(u.host) != len(www)+len(short) {
				return short
			}
			return u.host
		},
		"urlpath": func(u urlParts) []byte { return unescaped(u.fullPath()) }, "urlpathwithquery": urlParts.fullPath,
		"urlquerystring": func(u urlParts) []byte { return u.query }, "urlfragment": func(u urlParts) []byte { return unescaped(u.fragment) },
		"urlquerystringandfragment": urlParts.queryAndFragment, "urlnetloc": urlParts.netloc,
	} {
		r.PinotRow(name+"(text) text", func(c *fn.Call, i int) error {
			if u, ok := parseURL(c.Bytes(0, i)); ok {
				if b := part(u); b != nil {
					return c.PutBytes(b)
				}
			}
			return c.PutNull()
		})
	}
	r.PinotRow("urlport(text) int4", func(c *fn.Call, i int) error {
		u, ok := parseURL(c.Bytes(0, i))
		port, err := strconv.ParseInt(string(u.port), 10, 32)
		if !ok || err != nil {
			port = -1
		}
		return c.PutInt32(int32(port))
	})
	registerURLLists(r)
	registerURLCuts(r)
	r.PinotRow("urlencode(text) text", func(c *fn.Call, i int) error {
		if err := c.Reserve(fn.MulSize(c.ArgSize(0, i), len("%7E")*fn.WorkFactor)); err != nil {
			return err
		}
		return c.PutStr(formEscapes.Replace(url.QueryEscape(c.Str(0, i))))
	}, "urlencodeformcomponent", "encodeurl")
	r.PinotRow("urldecode(text) text", func(c *fn.Call, i int) error {
		s, err := url.QueryUnescape(c.Str(0, i))
		if err != nil {
			return c.PutNull()
		}
		return c.PutBytes(wellFormed([]byte(s)))
	}, "urldecodeformcomponent", "decodeurl")
}

// formEscapes converts Go's form encoding to Java's.
var formEscapes = strings.NewReplacer("%2A", "*", "~", "%7E")

// fullPath returns the path, or nil unless the URL has both a scheme and a host.
func (u urlParts) fullPath() []byte {
	if u.scheme == nil || u.host == nil {
		return nil
	}
	return u.path
}

func (u urlParts) queryAndFragment() []byte {
	switch {
	case u.fragment == nil:
		return unescaped(u.query)
	case len(u.query) == 0:
		return unescaped(u.fragment)
	}
	return unescaped(slices.Concat(u.query, []byte("#"), u.fragment))
}

func (u urlParts) netloc() []byte {
	out := []byte{}
	if len(u.user) > 0 {
		out = append(append(out, unescaped(u.user)...), '@')
	}
	if out = append(out, u.host...); len(u.port) > 0 {
		out = append(append(out, ':'), u.port...)
	}
	return out
}

// eachParameter calls f with each parameter of the URL in argument 0, unescaped.
func eachParameter(c *fn.Call, i int, f func(whole, name, value []byte)) {
	if u, ok := parseURL(c.Bytes(0, i)); ok && u.query != nil {
		for p := range bytes.SplitSeq(bytes.TrimRight(unescaped(u.query), "&"), []byte("&")) {
			name, value, _ := bytes.Cut(p, []byte("="))
			f(p, name, value)
		}
	}
}

func registerURLLists(r *fn.Registry) {
	r.PinotRow("extracturlparameter(text,text) text", func(c *fn.Call, i int) error {
		var first []byte
		found := false
		eachParameter(c, i, func(_, name, value []byte) {
			if !found && bytes.Equal(name, c.Bytes(1, i)) {
				first, found = value, true
			}
		})
		return c.PutBytes(first)
	})
	r.PinotRow("extracturlparameters(text) text[]", func(c *fn.Call, i int) error {
		eachParameter(c, i, func(whole, _, _ []byte) { c.Out.Elems.AppendBytes(whole) })
		return c.EndList()
	})
	r.PinotRow("extracturlparameternames(text) text[]", func(c *fn.Call, i int) error {
		eachParameter(c, i, func(_, name, _ []byte) { c.Out.Elems.AppendBytes(name) })
		return c.EndList()
	})
	r.PinotRow("urlhierarchy(text) text[]", func(c *fn.Call, i int) error {
		u, ok := parseURL(c.Bytes(0, i))
		if !ok || u.fullPath() == nil {
			return c.EndList()
		}
		site := slices.Concat(u.scheme, []byte("://"), u.host)
		c.Out.Elems.AppendBytes(site)
		return putHierarchy(c, site, u.path)
	})
	r.PinotRow("urlpathhierarchy(text) text[]", func(c *fn.Call, i int) error {
		u, ok := parseURL(c.Bytes(0, i))
		if !ok {
			return c.EndList()
		}
		return putHierarchy(c, nil, u.path[max(bytes.IndexByte(u.path, '/'), 0):])
	})
}

// putHierarchy appends site plus each prefix of path that ends at a segment boundary, and finishes
// the array.
func putHierarchy(c *fn.Call, site, path []byte) error {
	whole := append(site, bytes.TrimRight(unescaped(path), "/")...)
	for end := len(site) + 1; end <= len(whole) && whole[len(site)] == '/'; end++ {
		if end == len(whole) || whole[end] == '/' {
			c.Out.Elems.AppendBytes(whole[:end])
			if err := trackListGrowth(c); err != nil {
				return err
			}
		}
	}
	return c.EndList()
}

// registerURLCuts registers the functions that remove a URL component. They return invalid URLs
// unchanged.
func registerURLCuts(r *fn.Registry) {
	cut := func(sig string, change func(c *fn.Call, i int, u *urlParts, front []byte) []byte) {
		r.PinotRow(sig, func(c *fn.Call, i int) error {
			b := c.Bytes(0, i)
			u, ok := parseURL(b)
			if !ok || u.path == nil {
				return c.PutBytes(b)
			}
			if end := bytes.IndexAny(b, "?#"); end >= 0 {
				b = b[:end]
			}
			if c.Out.Data = append(c.Out.Data, change(c, i, &u, b)...); u.query != nil {
				c.Out.Data = append(append(c.Out.Data, '?'), u.query...)
			}
			if u.fragment != nil {
				c.Out.Data = append(append(c.Out.Data, '#'), u.fragment...)
			}
			return c.EndRow()
		})
	}
	cut("cutquerystring(text) text", func(_ *fn.Call, _ int, u *urlParts, front []byte) []byte { u.query = nil; return front })
	cut("cutfragment(text) text", func(_ *fn.Call, _ int, u *urlParts, front []byte) []byte { u.fragment = nil; return front })
	cut("cutquerystringandfragment(text) text", func(_ *fn.Call, _ int, u *urlParts, front []byte) []byte {
		u.query, u.fragment = nil, nil
		return front
	})
	cut("cutwww(text) text", func(_ *fn.Call, _ int, u *urlParts, front []byte) []byte {
		if !bytes.HasPrefix(u.host, www) {
			return front
		}
		at := substring.LastIndex(front[:len(front)-len(u.path)], u.host)
		return slices.Concat(front[:at], front[at+len(www):])
	})
	cut("cuturlparameter(text,text) text", cutParameters)
	cut("cuturlparameters(text,text[]) text", cutParameters)
}

func cutParameters(c *fn.Call, i int, u *urlParts, front []byte) []byte {
	unwanted := map[string]bool{}
	for v, j, to := c.ElementRange(1, i); j < to; j++ {
		unwanted[string(v.Bytes(j))] = true
	}
	var kept []byte
	for p := range bytes.SplitSeq(u.query, []byte("&")) {
		if name, _, _ := bytes.Cut(p, []byte("=")); len(p) > 0 && !unwanted[string(unescaped(name))] {
			kept = append(append(kept, '&'), p...)
		}
	}
	u.query = bytes.TrimPrefix(kept, []byte("&"))
	return front
}
