package budget

import "context"

// meterStep is the number of bytes that a Meter accumulates before it reserves them.
const meterStep = 32 << 10

// Meter charges a read for many small allocations, and remembers their sum so that they can be
// released together. It is not safe for concurrent use. The zero value has no limits.
type Meter struct {
	Read *Read
	// Worker is set if the memory belongs to one of Workers. It must not change while the meter has a charge.
	Worker *Worker

	used, reserved int64
}

// Add charges n bytes. It delays the reservation until enough bytes have accumulated.
func (m *Meter) Add(n int) error {
	if m.used += int64(n); m.used-m.reserved < meterStep {
		return nil
	}
	return m.Flush()
}

// GrowTo raises the charge to n bytes, for buffers that are reused. It never lowers the charge. It may block
// like Read.Reserve.
func (m *Meter) GrowTo(n int) error {
	// A caller whose charge has stopped growing still produces garbage.
	if err := m.Read.pauseIfLarge(); err != nil {
		return err
	}
	return m.Add(max(0, n-int(m.used)))
}

// Flush reserves all bytes that have been added.
func (m *Meter) Flush() error {
	err := m.reserve(m.used - m.reserved)
	if err == nil {
		m.reserved = m.used
	}
	m.used = m.reserved
	return err
}

func (m *Meter) reserve(n int64) error {
	if n <= 0 {
		return nil
	}
	if err := m.Worker.charge(n); err != nil {
		return err
	}

	err := m.Read.Reserve(n)
	if err != nil {
		m.Worker.release(n)
	}
	return err
}

// Bytes returns the number of bytes that have been added and not released.
func (m *Meter) Bytes() int64 { return m.used }

// ReleaseTo releases all but n bytes.
func (m *Meter) ReleaseTo(n int64) {
	m.Read.Release(m.reserved - n)
	m.Worker.release(m.reserved - n)
	m.used, m.reserved = min(m.used, n), min(m.reserved, n)
}

// Part begins a part of the read of ctx, if there is one. Closing the part releases what was charged
// through the returned context.
func Part(ctx context.Context) (context.Context, *Read) {
	r := Of(ctx)
	if r == nil {
		return ctx, nil
	}
	return r.account.budget.Hold(ctx, Request{})
}
