package ruler

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/rules/internal/document"
	"github.com/strandline-db/strandline/server/rules/internal/storedgroup"
)

// selection is a group, all groups of a namespace if name is empty, or all groups if both are empty.
type selection struct{ namespace, name string }

func (s selection) id() string { return storedgroup.ID(s.namespace, s.name) }

// documents returns the selected groups.
func (r *Request) documents(s selection) ([]*Document, error) {
	if s.name != "" {
		d, err := r.Groups.Get(s.id())
		return []*Document{d}, err
	}

	list := r.Groups.List()
	if s.namespace == "" {
		return list, nil
	}

	prefix := storedgroup.ID(s.namespace, "")
	list = slices.DeleteFunc(list, func(d *Document) bool { return !strings.HasPrefix(d.ID, prefix) })
	if len(list) == 0 {
		return nil, ErrNoGroups
	}
	return list, nil
}

// groupSelector returns the groups that a request names.
type groupSelector func(*fasthttp.RequestCtx, Collection) (selection, error)

func selectAll(*fasthttp.RequestCtx, Collection) (selection, error) { return selection{}, nil }

// selectByPath returns the selection of a request below api.RulerPrefix. The route table allows only GET for the
// prefix itself, which selects all groups.
func selectByPath(rc *fasthttp.RequestCtx, c Collection) (selection, error) {
	// The original path distinguishes a separator from %2F.
	escaped, ok := strings.CutPrefix(string(rc.URI().PathOriginal())+"/", api.RulerPrefix+"/")
	escaped = strings.TrimRight(escaped, "/")
	if !ok || strings.HasPrefix(escaped, "/") {
		return selection{}, ErrNoGroups
	}
	return selectionOfPath(c, escaped, rc.IsPost())
}

// selectByParams returns the selection of a request to pathStoredGroups. Proxies do not change parameters.
func selectByParams(rc *fasthttp.RequestCtx, _ Collection) (selection, error) {
	args := rc.QueryArgs()
	s := selection{string(args.Peek("namespace")), string(args.Peek("group"))}
	if s.namespace == "" || args.Has("group") && s.name == "" {
		return s, document.Invalid(errors.New("the parameter namespace is required, and group must not be empty"))
	}
	return s, nil
}

// selectionOfPath returns the selection for the escaped path below api.RulerPrefix.
//
// Clients escape the slashes in names, but nginx decodes them when it strips a prefix. A path without an escaped
// slash is therefore compared with the stored groups.
func selectionOfPath(c Collection, escaped string, isSave bool) (selection, error) {
	namespace, name, err := storedgroup.SplitID(escaped)
	if err != nil {
		return selection{}, document.Invalid(err)
	}

	literal := selection{namespace, name}
	switch {
	case name == "":
		return literal, nil
	case strings.Contains(strings.ToUpper(escaped), "%2F"):
		if isSave || strings.Count(escaped, "/") > 1 {
			return selection{}, document.Invalid(errors.New("the path has too many segments; escape each slash in a name as %2F"))
		}
		return literal, nil
	case isSave: // the name of the group is in the body
		return selection{namespace: namespace + "/" + name}, nil
	}
	return resolveSlashes(c, literal)
}

// resolveSlashes returns the group or namespace whose names, joined by a slash, equal those of literal. If there is
// none, it returns literal. An ambiguous path is a conflict, which the client can avoid with pathStoredGroups.
func resolveSlashes(c Collection, literal selection) (selection, error) {
	path := literal.namespace + "/" + literal.name
	var matches []selection
	isNamespace := false
	for _, d := range c.List() {
		namespace, name, _ := storedgroup.SplitID(d.ID) // an invalid ID matches nothing
		if namespace+"/"+name == path {
			matches = append(matches, selection{namespace, name})
		}
		isNamespace = isNamespace || namespace == path
	}

	switch {
	case len(matches) == 1 && (!isNamespace || !strings.Contains(literal.name, "/")): // NAMESPACE/GROUP keeps its meaning
		return matches[0], nil
	case len(matches) > 0:
		return selection{}, &query.Error{Kind: query.Conflict,
			Err: fmt.Errorf("the path %.200q matches more than one group or namespace; escape each slash in a name as %%2F, or use %s", path, pathStoredGroups)}
	case !isNamespace:
		return literal, nil
	}

	// A repeated request for a deleted group must not delete a whole namespace.
	deleted, err := c.Versions("")
	for _, version := range deleted {
		if id, _ := url.PathUnescape(version.ID); id == path {
			return literal, nil
		}
	}
	return selection{namespace: path}, err
}
