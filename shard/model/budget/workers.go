package budget

import (
	"context"
	"sync"
	"sync/atomic"
)

// minWorkerBytes is the smallest grant. It covers the stack and the scratch buffers that no Meter charges.
const minWorkerBytes = 512 << 10

// WorkerOptions configure Workers.
type WorkerOptions struct {
	// Max is the maximum number of workers. Default: 1.
	Max int
	// Bytes is the memory of one worker, as far as the caller knows it. The rest is measured through Meter.Worker.
	Bytes int64
	// Discard frees the buffers that the worker with an index retains between tasks, and releases their charges. It
	// is called only while that worker has no task, and must not block. It is required if tasks charge their worker.
	Discard func(index int)
}

// Workers runs tasks on as many goroutines as the budget has spare memory for, so that the number of CPU cores does not
// determine whether the work fits.
//
// One worker is the lead. It always runs, and its charges wait or fail like those of sequential work. The others are
// helpers, and each needs a grant for the most memory that any worker has used. A helper that outgrows its grant and gets
// no larger one is suspended in the middle of its task. The lead then stops after its own task and discards its buffers,
// and the helper continues as the lead. At most one worker therefore uses more than it has been granted.
//
// Only Stop is safe for concurrent use.
type Workers struct {
	opts     WorkerOptions
	read     *Read
	ownsRead bool

	next      atomic.Int64 // the first task that no worker has taken
	stopped   atomic.Bool
	suspended atomic.Int32 // helpers; written under mu

	mu      sync.Mutex
	changed sync.Cond // a worker has stopped or become the lead
	all     []*Worker // by index
	lead    *Worker
	need    int64 // the grant that a helper requires
	running int
	// These belong to the current call of Run.
	tasks int
	fn    func(*Worker, int) error
	err   error
}

type workerState uint8

const (
	workerIdle     workerState = iota
	workerStarting             // its goroutine has not been scheduled yet
	workerRunning
)

// Worker is one of Workers. It keeps its index, and can keep its buffers, from one call of Run to the next.
type Worker struct {
	workers *Workers
	index   int

	// The fields below belong to the goroutine of the worker while it is running, and are otherwise guarded by Workers.mu.
	used       int64 // charged through meters
	limit      int64 // the value of used up to which a charge needs no lock
	isLead     bool
	recruits   bool // it starts helpers after its current task
	hasBuffers bool

	// These are guarded by Workers.mu.
	state   workerState
	granted int64
}

// NewWorkers returns workers whose helpers use the spare memory of a read. A nil read has no limits. Closing
// either the workers or the read returns the grants.
func NewWorkers(read *Read, o WorkerOptions) *Workers {
	ws := &Workers{opts: o, read: read, need: max(o.Bytes, minWorkerBytes)}
	ws.changed.L = &ws.mu

	ws.lead = ws.worker(0)
	ws.lead.isLead = true
	ws.lead.recruits = read != nil && o.Discard != nil
	return ws
}

// NewWorkers returns workers whose helpers use the spare capacity for jobs. It adds the memory of a block
// writer to o.Bytes. The workers must be closed.
func (js *Jobs) NewWorkers(o WorkerOptions) *Workers {
	o.Bytes += writerBytes
	_, read := js.memory.Hold(context.Background(), Request{Client: jobsClient})
	ws := NewWorkers(read, o)
	ws.ownsRead = true
	return ws
}

// Run calls fn for the tasks from 0 to n-1, and returns the first error. It starts no further task after an error or a
// call of Stop. started is the number of tasks that have run, which are always the first ones.
//
// The calling goroutine is one of the workers. A task must not hold a lock that another task needs while it charges
// a Meter that has a Worker.
func (ws *Workers) Run(n int, fn func(w *Worker, task int) error) (started int, err error) {
	ws.mu.Lock()
	ws.tasks = n
	ws.fn = fn
	ws.err = nil
	ws.next.Store(0)
	ws.stopped.Store(false)

	lead := ws.lead
	ws.beginLocked(lead)
	if lead.recruits { // The memory of a task is unknown until one has finished.
		ws.recruitLocked(min(n, 2))
	} else {
		ws.recruitLocked(n)
	}
	ws.mu.Unlock()

	lead.work()

	ws.mu.Lock()
	defer ws.mu.Unlock()
	for ws.running > 0 {
		ws.changed.Wait()
	}
	for _, w := range ws.all { // Waiting for a goroutine that has no task would only add latency.
		w.state = workerIdle
	}
	ws.fn = nil
	return min(n, int(ws.next.Load())), ws.err
}

// Stop makes the current call of Run return when the tasks in progress have finished.
func (ws *Workers) Stop() { ws.stopped.Store(true) }

// Close returns the grants of the helpers. It does not call WorkerOptions.Discard.
func (ws *Workers) Close() {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for _, w := range ws.all {
		ws.revokeLocked(w)
	}
	if ws.ownsRead {
		ws.read.Close()
	}
}

// worker returns the worker with an index of at most len(ws.all).
func (ws *Workers) worker(index int) *Worker {
	if index == len(ws.all) {
		ws.all = append(ws.all, &Worker{workers: ws, index: index})
	}
	return ws.all[index]
}

// recruitLocked starts helpers until there are the wanted number of workers, or a grant is denied. It also renews
// the grants of the idle helpers, because the spare memory may have shrunk.
func (ws *Workers) recruitLocked(wanted int) {
	missing := min(wanted, ws.opts.Max) - ws.running
	isDenied := false
	for i := range ws.opts.Max {
		needsHelper := missing > 0 && !isDenied
		if i >= len(ws.all) && !needsHelper {
			return
		}

		switch w := ws.worker(i); {
		case w.state == workerStarting:
			missing--
		case w.state == workerRunning, w.granted == 0 && !needsHelper:
		case !ws.grantLocked(w):
			ws.discardLocked(w)
			isDenied = true
		case missing > 0:
			missing--
			w.state = workerStarting
			go w.start()
		}
	}
}

// grantLocked raises or confirms the grant of a helper, and reports whether the budget allows it.
func (ws *Workers) grantLocked(w *Worker) bool {
	if !ws.read.grantToWorker(ws.need - w.granted) {
		return false
	}
	w.granted = ws.need
	w.limit = ws.need
	return true
}

func (ws *Workers) revokeLocked(w *Worker) {
	ws.read.revokeFromWorker(w.granted)
	w.granted = 0
}

// discardLocked frees the buffers and the grant of a worker that has no task.
func (ws *Workers) discardLocked(w *Worker) {
	if w.hasBuffers && ws.opts.Discard != nil {
		ws.opts.Discard(w.index)
	}
	w.hasBuffers = false
	ws.revokeLocked(w)
}

func (ws *Workers) beginLocked(w *Worker) {
	w.state = workerRunning
	w.hasBuffers = true
	ws.running++
}

func (ws *Workers) endLocked(w *Worker) {
	w.state = workerIdle
	ws.running--
	ws.changed.Broadcast()
}

// start is the goroutine of a helper. It does nothing if Run has returned meanwhile.
func (w *Worker) start() {
	ws := w.workers
	ws.mu.Lock()
	isWanted := w.state == workerStarting
	if isWanted {
		ws.beginLocked(w)
	}
	ws.mu.Unlock()

	if isWanted {
		w.work()
	}
}

// work runs tasks until none is left, or the worker must give up its memory.
func (w *Worker) work() {
	ws := w.workers
	var err error
	for !ws.stopped.Load() {
		task := int(ws.next.Add(1)) - 1
		if task >= ws.tasks {
			break
		}
		if err = ws.fn(w, task); err != nil {
			ws.Stop()
			break
		}
		if w.retire() {
			return
		}
		if w.recruits {
			w.recruit()
		}
	}

	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.err == nil {
		ws.err = err
	}
	ws.endLocked(w)
}

// retire stops a worker between two tasks if other work waits for its memory, and reports whether it has.
func (w *Worker) retire() bool {
	ws := w.workers
	if !w.isInTheWay() {
		return false
	}

	ws.mu.Lock()
	defer ws.mu.Unlock()
	if !w.isInTheWay() { // Without a suspended helper, the lead would have no successor.
		return false
	}
	ws.discardLocked(w)
	ws.endLocked(w)
	return true
}

func (w *Worker) isInTheWay() bool {
	if w.isLead {
		return w.workers.suspended.Load() > 0
	}
	return w.workers.read.isContended()
}

// recruit starts helpers for the remaining tasks.
func (w *Worker) recruit() {
	ws := w.workers
	w.recruits = false

	ws.mu.Lock()
	defer ws.mu.Unlock()
	if remaining := ws.tasks - int(ws.next.Load()); remaining > 1 && !ws.stopped.Load() {
		ws.recruitLocked(ws.running + remaining - 1)
	}
}

// charge adds n bytes to the memory of the worker, and waits until it may use them. It fails, and charges
// nothing, if another task fails meanwhile.
func (w *Worker) charge(n int64) error {
	if w == nil {
		return nil
	}
	if w.used+n > w.limit {
		if err := w.growTo(w.used + n); err != nil {
			return err
		}
	}
	w.used += n
	return nil
}

// release undoes charge.
func (w *Worker) release(n int64) {
	if w != nil && n > 0 {
		w.used -= n
	}
}

// growTo waits until the worker has a grant of at least the given size, or is the lead.
func (w *Worker) growTo(bytes int64) error {
	ws := w.workers
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if bytes > ws.need {
		ws.need = bytes + bytes/4 // so that most charges take no lock
	}

	if w.isLead {
		w.limit = ws.need
		return nil
	}
	if ws.grantLocked(w) {
		return nil
	}
	return ws.suspendLocked(w)
}

// suspendLocked waits until a helper whose grant has been denied becomes the lead or gets the grant.
func (ws *Workers) suspendLocked(w *Worker) error {
	ws.suspended.Add(1)
	defer ws.suspended.Add(-1)

	for ws.err == nil {
		for _, other := range ws.all {
			if other.state == workerIdle {
				ws.discardLocked(other)
			}
		}

		// This has precedence over a grant, because the lead may have retired with tasks left.
		if ws.lead.state == workerIdle {
			ws.promoteLocked(w)
			return nil
		}
		if ws.grantLocked(w) {
			return nil
		}
		ws.changed.Wait()
	}
	return context.Canceled // Storage could mistake the error of another task for its own.
}

// promoteLocked makes a helper the lead.
func (ws *Workers) promoteLocked(w *Worker) {
	ws.lead.isLead = false
	ws.lead.recruits = false
	ws.lead = w

	w.isLead = true
	w.recruits = true // to replace the previous lead, if there is memory for that
	w.limit = ws.need
	ws.revokeLocked(w)
	ws.changed.Broadcast()
}

// Index identifies the worker. It is less than WorkerOptions.Max, and 0 for a nil *Worker.
func (w *Worker) Index() int {
	if w == nil {
		return 0
	}
	return w.index
}

type workerKey struct{}

// Context returns a context through which storage finds the worker. Only the tasks of the worker may use it.
func (w *Worker) Context(ctx context.Context) context.Context {
	return context.WithValue(ctx, workerKey{}, w)
}

// WorkerOf returns the worker of a context, or nil.
func WorkerOf(ctx context.Context) *Worker {
	w, _ := ctx.Value(workerKey{}).(*Worker)
	return w
}
