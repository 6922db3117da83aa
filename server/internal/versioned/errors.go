package versioned

import "errors"

// Errors of this package. A version conflict is model.ErrConflict.
var (
	// ErrNoVersion means that the history does not have the requested version.
	ErrNoVersion = errors.New("no such version")
	// ErrOtherTeam means that a request specifies a team that it may not access. 403.
	ErrOtherTeam = errors.New("the team parameter requires the admin role and no scope")
)
