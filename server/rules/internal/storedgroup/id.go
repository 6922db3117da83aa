package storedgroup

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// ID returns the ID of a group's document.
func ID(namespace, name string) string {
	return url.PathEscape(namespace) + "/" + url.PathEscape(name)
}

// SplitID is the inverse of ID.
func SplitID(id string) (namespace, name string, err error) {
	namespace, name, _ = strings.Cut(id, "/")
	namespace, err = url.PathUnescape(namespace)
	name, nameErr := url.PathUnescape(name)
	return namespace, name, cmp.Or(err, nameErr)
}

// CheckName rejects a name that could not be addressed in a URL path. what describes the name in the error.
func CheckName(what, name string) error {
	isPathSyntax := strings.Trim(name, "./") == "" || slices.Contains(strings.Split(name, "/"), "..")
	isText := utf8.ValidString(name) && !strings.ContainsFunc(name, unicode.IsControl)
	if isPathSyntax || !isText {
		return fmt.Errorf(`the %s %.100q is empty, has only dots and slashes, or contains ".." or a control character`, what, name)
	}
	return nil
}
