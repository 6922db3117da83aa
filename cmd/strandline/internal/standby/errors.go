package standby

import (
	"errors"

	"github.com/strandline-db/strandline/shard/model"
)

// unavailableError is a model.ErrUnavailable with its own text. Senders retry it, and can then reach the primary.
type unavailableError string

func (e unavailableError) Error() string { return string(e) }

func (unavailableError) Unwrap() error { return model.ErrUnavailable }

const (
	// ErrStandby rejects the writes and changes of clients.
	ErrStandby = unavailableError("this server is a standby, which is read-only; use its primary, or run `strandline promote`")
	// ErrStarting rejects writes until the role is known.
	ErrStarting = unavailableError("the server is starting, and has not determined yet whether it is the primary; retry later")

	// errNotPaired rejects data from any store other than the peer.
	errNotPaired = unavailableError("the sender is not paired with this server; run `strandline standby` on both sides")
	// errWrongRole rejects data from the peer while the roles do not allow it.
	errWrongRole = unavailableError("this server accepts no data from its peer in their current roles; run `strandline standby` on both sides")
	// errBacklogBusy rejects a request of a former primary that has waited for backlogWait.
	errBacklogBusy = unavailableError("the primary is still storing other parts of the backlog; retry later")
	// errRolledBack rejects data while either side is RolledBack.
	errRolledBack = unavailableError("one side of the standby pair has returned to an earlier state; run `strandline standby` on either side")
	// errOutdatedPeer rejects the messages, responses and samples of a side that runs an unsupported release. Both sides report it.
	errOutdatedPeer = unavailableError("one side of the standby pair runs a version of strandline older than 0.8.0, " +
		"which cannot be paired with versions after 0.8.0; upgrade that side to 0.8.0 first")
	// errDiverged replaces ErrStandby on a side that must not simply be promoted.
	errDiverged = unavailableError("this side of the standby pair is read-only, because its data differs from that of the other side, as after a restore; " +
		"run `strandline standby` on either side for the remedy")
)

// setupError is a failure of a request that the settings of the pair have caused. It does not mean that the peer is down.
type setupError struct{ error }

func (e setupError) Unwrap() error { return e.error }

// otherPrimaryProblem precedes the name of a standby whose URL no longer leads to its peer.
const otherPrimaryProblem = "the standby has the data of another primary, and may have the only copy, so do not empty it; " +
	"correct the URL if it is wrong, or if the primary has lost its data, run `strandline promote` on "

// rollbackProblem follows the name of a side that is RolledBack.
const rollbackProblem = " has returned to an earlier state, as from a disk snapshot, so it lacks samples and can have deleted data"

var (
	// errNotConfigured rejects the requests for a pair on a server that has none.
	errNotConfigured = errors.New("this server has neither standby-at nor standby-of")
	// errWrongToken rejects a request that lacks the shared secret.
	errWrongToken = errors.New("the request does not have the secret in standby-token-file; give both sides the same file")
	// errNotEmpty prevents the pairing of a standby that has samples of its own.
	errNotEmpty = errors.New("this new standby already has samples; give it an empty data directory, or run `strandline promote --force` if it should be the primary")
	// errReplacesPeer prevents the pairing of a store with data, such as a restored one, in place of the other side's peer.
	errReplacesPeer = errors.New("this store already has data, but the other side was paired with a different store, so merging them could bring back deleted data; " +
		"run `strandline standby` on either side for the remedy")
	// errPeerUnconfirmed holds back samples while the last response at the peer's URL came from another store.
	errPeerUnconfirmed = errors.New("the two sides of the standby pair are not paired yet; if this persists, run `strandline standby` on both sides")
	// errBadState means that the role record cannot be decoded. The server then acts as a standby.
	errBadState = errors.New("the record of the standby role is corrupt or requires a newer version of strandline")
)
