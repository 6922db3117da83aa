package ruler

import "errors"

// ErrNoGroups means that a namespace is empty. Grafana looks for the text. 404.
var ErrNoGroups = errors.New("no rule groups found")
