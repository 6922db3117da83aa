package reads

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
)

// localError is a failure of this node during a read from another node, so another replica would not help.
type localError struct{ error }

func (e localError) Unwrap() error { return e.error }

func withoutFailover(err error) error {
	if err == nil {
		return nil
	}
	return localError{err}
}

// errBypassFailed ends a read whose remote replicas have failed, although an outdated local one is usable.
var errBypassFailed = fmt.Errorf("%w: no current replica of a shard can be reached", model.ErrUnavailable)

// errMetaUnreachable means that the local metadata may be older than a read requires.
var errMetaUnreachable = fmt.Errorf("%w: this node cannot reach the leader of the metadata group", model.ErrUnavailable)

// errClosed means that a read stream or a selection was closed: explicitly, at its timeout or with its connection.
var errClosed = fmt.Errorf("%w: the read is closed", model.ErrUnavailable)

// errFeed means that a feed was closed: explicitly, with its connection, or because it was not polled.
var errFeed = fmt.Errorf("%w: the feed is closed", model.ErrUnavailable)

// errNoWork means that a task of StartWork is unknown or has expired.
var errNoWork = fmt.Errorf("%w: the flush for the backup is unknown or has expired", model.ErrUnavailable)

// errNoWorker means that Service.Work has not been called yet.
var errNoWorker = fmt.Errorf("%w: this node is not ready to evaluate query fragments", model.ErrUnavailable)

// withFailover wraps the response function of a read, so that the requesting node recognizes its errors, and tries
// another replica if this one is corrupt.
func withFailover(respond func([]byte, error)) func([]byte, error) {
	return func(data []byte, err error) {
		if model.IsDamage(err) {
			err = fmt.Errorf("%w: %w", model.ErrUnavailable, err)
		}
		// Errors are recognized only at the start of the text. An error can match several of these.
		known := []error{engine.ErrSplit, wire.ErrNeedsObjects, model.ErrObjectStore, model.ErrUnavailable, model.ErrOverloaded, model.ErrLimit}
		if i := slices.IndexFunc(known, func(e error) bool { return errors.Is(err, e) }); i >= 0 && !strings.HasPrefix(err.Error(), known[i].Error()) {
			err = fmt.Errorf("%w: %w", known[i], err)
		}
		respond(data, err)
	}
}
