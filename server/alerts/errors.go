package alerts

import "errors"

// Errors of this package, with their HTTP status.
var (
	// ErrBadOptions: an option can't be used.
	ErrBadOptions = errors.New("invalid alerts options")
	// ErrBadRequest: a subscription can't be read or makes no sense. 400.
	ErrBadRequest = errors.New("invalid subscription")
	// ErrTooLarge: the body is larger than MaxBody. 413.
	ErrTooLarge = errors.New("subscription request body is too large")
	// ErrTooMany: there are as many subscriptions as may be. 422.
	ErrTooMany = errors.New("limit of alert subscriptions reached; delete some or raise alert-max-subscriptions")
	// ErrNotFound: there is no such subscription. 404.
	ErrNotFound = errors.New("no such alert subscription; it may have been deleted")
)
