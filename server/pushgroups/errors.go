package pushgroups

import "errors"

var (
	// ErrLimit means that a group is too large, or that its sender has too many. The group is unchanged.
	ErrLimit = errors.New("limit of push groups reached")

	// errCorrupt means that the record of a group cannot be decoded.
	errCorrupt = errors.New("the record of a push group is corrupt or from a newer version; push the group again, or delete it")
)
