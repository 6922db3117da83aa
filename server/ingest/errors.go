package ingest

import (
	"errors"
	"fmt"

	"github.com/strandline-db/strandline/shard/model"
)

var (
	// ErrBadOptions: an option is out of its range.
	ErrBadOptions = errors.New("invalid ingest options")
	// ErrMalformed: bytes that are not what they claim to be. 400.
	ErrMalformed = errors.New("malformed request")
	// ErrTooLarge: a body that is, or unfolds to, more than is allowed. 413.
	ErrTooLarge = errors.New("request is too large")
	// ErrUnsupported: a content type or encoding that is not spoken here. 415.
	ErrUnsupported = errors.New("unsupported media type")
	// ErrForwardingUnchecked means that a forwarding loop cannot be ruled out yet. The status is 503.
	ErrForwardingUnchecked = errors.New("forwarded samples cannot be accepted yet")
	// ErrForwardingLoop means that the sender of a request receives this server's samples. The status is 508.
	ErrForwardingLoop = errors.New("remote write loop: this server is the sender, or forwards its samples to the sender; disable remote write in one direction")
)

// ErrNoQuorum is the reason for which PartialAppender rejects a series.
var ErrNoQuorum = fmt.Errorf("%w: the shard of the series has no quorum; start the nodes that are down", model.ErrUnavailable)
