package embedded

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync"

	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// DB is an open database.
type DB struct {
	core     *wiring.Core
	query    *query.Engine // reads all series, because the program has no scope
	log      *slog.Logger
	notifier *notifier  // nil without Options.OnAlert
	failed   chan error // receives a failure of the storage

	timestamps   *timestamper
	writeBuffers budget.Pool[writeBuffers]

	requestClose func()        // closes closing, and is idempotent
	closing      chan struct{} // closed by Close, or after a failure
	closed       chan struct{} // closed when err is set
	err          error
}

// Open opens a data directory, and creates it if necessary. Only one DB or server can use a directory at a time. The
// caller must call Close unless Open fails.
func Open(dir string, options *Options) (*DB, error) {
	var o Options
	if options != nil {
		o = *options
	}
	o.ensureDefaults()
	if err := o.validate(); err != nil {
		return nil, err
	}

	db := &DB{failed: make(chan error, 1), closing: make(chan struct{}), closed: make(chan struct{})}
	db.requestClose = sync.OnceFunc(func() { close(db.closing) })
	if err := db.start(dir, &o); err != nil {
		return nil, err
	}
	go db.run()
	return db, nil
}

// run waits for Close or a failure, and then stops all components.
func (db *DB) run() {
	defer close(db.closed)
	defer db.notifier.close()

	var cause error
	select {
	case <-db.closing:
		db.err = db.core.Shutdown()
		return
	case cause = <-db.failed:
	case cause = <-db.core.Served:
	}

	db.log.Error("the database has failed, and stores no samples and evaluates no rules until it is opened again", "err", cause)
	db.notifier.reportFailure(cause)
	db.requestClose()
	db.err = errors.Join(fmt.Errorf("the database has failed: %w", cause), db.core.ShutdownServer(), db.core.Close())
}

// Handler returns the web UI and the HTTP API for the paths below prefix, such as "/metrics/ui". It removes the prefix
// itself; use "" if the router has already done so. After Close, it responds with 503.
//
// Every request can read and write samples, and change rules and dashboards, so wrap the handler in the program's own
// authentication. Live graphs require that middleware which wraps the http.ResponseWriter has an Unwrap method; see
// [http.ResponseController].
func (db *DB) Handler(prefix string) http.Handler { return db.core.Handler(prefix) }

// ConfirmRetention applies an Options.Retention or Options.MaxBytes that would delete more than a tenth of the samples.
// Until then, the previous values stay in effect, and the alert StrandlineRetentionReductionPending fires. It does
// nothing if no such change waits. The deletion is permanent.
func (db *DB) ConfirmRetention(ctx context.Context) error {
	if err := db.checkOpen(); err != nil {
		return err
	}
	return db.core.DB.ConfirmRetention(ctx)
}

// Wait blocks until the DB is closed, and returns the same error as Close. A DB closes itself if a write to its disk
// fails, and its last alert is then StrandlineStorageFailed. A long-running program should therefore call Wait in a
// goroutine, and exit or call Open again if it returns an error.
func (db *DB) Wait() error {
	<-db.closed
	return db.err
}

// Close stores the metrics of Options.Gatherer a last time, waits for the requests in progress, ends the live queries and
// releases the directory. It is idempotent. Samples that Write has stored are safe even if the program exits without Close.
func (db *DB) Close() error {
	db.requestClose()
	return db.Wait()
}

// checkOpen returns ErrClosed once the DB has begun to close.
func (db *DB) checkOpen() error {
	select {
	case <-db.closing:
		return ErrClosed
	default:
		return nil
	}
}
