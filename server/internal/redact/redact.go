package redact

import (
	"context"
	"log/slog"
	"net/url"
	"regexp"
	"strconv"
	"strings"
)

// Hidden replaces a value, as in url.URL.Redacted.
const Hidden = "xxxxx"

var (
	schemePrefix = regexp.MustCompile(`^[a-zA-Z][\w+.-]*://`)
	// userInfo extends to the last @, because a password can contain any character.
	userInfo = regexp.MustCompile(`(?s)^(.*)@|^([^/?]*)%40`)
	// userAndPassword distinguishes user:password and user/password from an email address or a path.
	userAndPassword = regexp.MustCompile(`:|^[\w-]+/`)
	// candidates matches quoted strings, URLs, and words that contain an @.
	candidates = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|[a-zA-Z][\w+.-]*://[^\s"]+|[^\s"]+@[^\s"]*`)
	// urlParts matches the errors of url.Parse that quote a part of the URL, such as the start of a password.
	urlParts = regexp.MustCompile(`(invalid (?:port|URL escape) )"(?:[^"\\]|\\.)*"`)
	ordinary = regexp.MustCompile(`^[\w./:-]*=[\w./:-]*$|^/[\w./=-]*$` + // one pair such as env=prod, or a path
		`|^[^?=@]*\{ *\w+ *(=~?|!=|!~) *\\*["']|^[^?=@]* [<>!=]= `) // PromQL with a selector or a comparison
)

// IsOrdinary reports whether s is unlikely to be a URL or connection string, although Value may change it.
// It is for text that rarely has secrets, such as messages and series labels.
func IsOrdinary(s string) bool { return !strings.ContainsAny(s, "=@/") || ordinary.MatchString(s) }

// IsPublicParam reports whether a URL parameter selects what an exporter probes or returns.
func IsPublicParam(name string) bool { return name == "module" || name == "target" || name == "format" }

// Param redacts the value of a URL parameter.
func Param(name, value string) string {
	if IsPublicParam(name) {
		return Value(value)
	}
	return Hidden
}

// Value redacts a string that may be one URL or connection string. It need not be valid.
func Value(s string) string {
	if !strings.ContainsAny(s, "@%?=") { // most labels; the regular expressions would dominate a listing of targets
		return s
	}
	prefix := schemePrefix.FindString(s)
	s = s[len(prefix):]
	if m := userInfo.FindStringSubmatch(s); m != nil && (prefix != "" || userAndPassword.MatchString(m[0])) {
		if strings.ContainsAny(m[0], "?=") { // The @ may be in a password or in a parameter.
			return prefix + Hidden
		}
		prefix, s = prefix+Hidden, s[len(m[1])+len(m[2]):]
	}
	i := strings.IndexAny(s, "?=")
	if i < 0 {
		return prefix + s
	}
	if s[i] == '=' { // Connection strings differ in their separators and quoting.
		return prefix + s[:i+1] + Hidden
	}
	params := strings.Split(s[i+1:], "&")
	for k, param := range params {
		name, value, ok := strings.Cut(param, "=")
		if plain, err := url.QueryUnescape(value); !ok && param != "" || err != nil {
			params[k] = Hidden
		} else if shown := Param(name, plain); ok && shown != plain {
			params[k] = name + "=" + url.QueryEscape(shown)
		}
	}
	return prefix + s[:i+1] + strings.Join(params, "&")
}

// Text redacts the URLs and the quoted connection strings in a message.
func Text(s string) string {
	s = urlParts.ReplaceAllString(s, `$1"`+Hidden+`"`)
	return candidates.ReplaceAllStringFunc(s, func(match string) string {
		plain, err := strconv.Unquote(match)
		switch {
		case match[0] != '"' && IsOrdinary(match):
			return match
		case match[0] != '"':
			return Value(match)
		case err != nil || !IsOrdinary(plain):
			return `"` + Value(match[1:len(match)-1]) + `"`
		}
		if clean := Text(plain); clean != plain { // A selector can contain a URL.
			return strconv.Quote(clean)
		}
		return match
	})
}

// Logs returns a handler that applies Text to each record and passes it to h.
func Logs(h slog.Handler) slog.Handler { return handler{h} }

type handler struct{ slog.Handler }

// Handle implements slog.Handler.
func (h handler) Handle(ctx context.Context, r slog.Record) error {
	out := slog.NewRecord(r.Time, r.Level, Text(r.Message), r.PC)
	r.Attrs(func(a slog.Attr) bool {
		out.AddAttrs(attr(a))
		return true
	})
	return h.Handler.Handle(ctx, out)
}

// WithAttrs implements slog.Handler.
func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	out := make([]slog.Attr, len(attrs))
	for i, a := range attrs {
		out[i] = attr(a)
	}
	return handler{h.Handler.WithAttrs(out)}
}

// WithGroup implements slog.Handler.
func (h handler) WithGroup(name string) slog.Handler { return handler{h.Handler.WithGroup(name)} }

func attr(a slog.Attr) slog.Attr {
	text := a.Value.Resolve().String()
	if clean := Text(text); clean != text && a.Key != "query" { // PromQL has its own use for @ and =.
		return slog.String(a.Key, clean)
	}
	return a
}
