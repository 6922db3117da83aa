package dashboards

import (
	"errors"
	"fmt"
)

// Errors of this package, with their HTTP status.
var (
	// ErrBadOptions: an option can't be used.
	ErrBadOptions = errors.New("invalid dashboards options")
	// ErrBadDashboard: what was read is no dashboard. The message names the places and what to
	// write. 400.
	ErrBadDashboard = errors.New("invalid dashboard")
	errTooLarge     = fmt.Errorf("%w: larger than 1 MiB: split it into several dashboards", ErrBadDashboard)
	// ErrBadID: a dashboard can't have this id. 400.
	ErrBadID = errors.New("a dashboard ID must be 1 to 64 letters, digits, -, _ or ., and start with a letter or digit")
	// ErrFormat: a dashboard can't be had in this format. 400.
	ErrFormat = errors.New("unknown format")
	// ErrTooMany: there are as many stored dashboards as may be. 422.
	ErrTooMany = errors.New("limit of 500 stored dashboards reached: delete some, or provision them as files in the directory given by the dashboards setting")
	// ErrNotFound: there is no such dashboard. 404.
	ErrNotFound = errors.New("no such dashboard: check its ID, or restore it if it was deleted")
	// errNoVersion means that the history does not have the requested version. 404.
	errNoVersion = errors.New("no such dashboard version: it may have been deleted from the history")
	// ErrChanged: somebody else has saved or deleted it meanwhile. 409.
	ErrChanged = errors.New("this dashboard was changed by someone else after you opened it: reload it, or save yours under another ID")
	// ErrExists: it was to be a new one. 409.
	ErrExists = errors.New("there is a dashboard of this id already: open it first to change it, or save yours under another id")
	// ErrFile: the server does not write files. 409.
	ErrFile = errors.New("this dashboard is provisioned from a file on the server: edit the file, or save yours under another ID")
	// ErrShipped: it can't be deleted. 409.
	ErrShipped = errors.New("this dashboard is built in and cannot be deleted")
)
