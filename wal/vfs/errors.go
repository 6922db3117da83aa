package vfs

import "errors"

// ErrLocked says that another process or opener holds the lock.
var ErrLocked = errors.New("vfs: already locked")

// ErrRemoved means that a file is no longer at its path; see Anchor.
var ErrRemoved = errors.New("the file or its directory was removed or replaced while in use")

// errIncompletePEM is the error for a certificate or key file that is still being written.
var errIncompletePEM = errors.New("the file ends inside a PEM block")
