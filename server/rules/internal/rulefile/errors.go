package rulefile

import "errors"

// ErrInvalid means that a rule file cannot be used. The error that wraps it names the file and, if possible, the line.
var ErrInvalid = errors.New("invalid rule file")
