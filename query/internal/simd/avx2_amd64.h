// A Y register has four 64-bit lanes, written (a, b, c, d) from the lowest. Xn is the lower half of Yn.
// The destination is the last operand, and the sources are in reverse order:
//
//	VSUBPD    b, a, c        c = a - b
//	VCMPPD    LESS, b, a, c  c = a < b, as a mask: all bits of a lane are set if the condition holds
//	VANDNPD   b, a, c        c = b &^ a
//	VBLENDVPD m, b, a, c     c = b in the lanes of mask m, and a in the others
//	VTESTPD   m, m           sets the zero flag if mask m has no lane
//
// VZEROUPPER precedes each return, because the SSE instructions of compiled Go are slow otherwise.

// These are conditions of VCMPPD. They treat NaN like the operators of Go.
#define EQUAL $0x00
#define EITHER_NAN $0x03
#define NOT_EQUAL $0x04
#define LESS $0x11
#define AT_LEAST $0x1d
#define GREATER $0x1e

// These are the bits of floats.
#define STALE $0x7ff0000000000002
#define INFINITY $0x7ff0000000000000
#define ONE $0x3ff0000000000000

// SPLAT copies a constant or a general register to all lanes of y. x must be the lower half of y. It overwrites AX.
#define SPLAT(value, x, y) \
	MOVQ         value, AX; \
	VMOVQ        AX, x;     \
	VPBROADCASTQ x, y

// INDEXES loads four int32 values at an offset from a register into R8 to R11.
#define INDEXES(offset, base) \
	MOVL (offset+0)(base), R8;  \
	MOVL (offset+4)(base), R9;  \
	MOVL (offset+8)(base), R10; \
	MOVL (offset+12)(base), R11

// GATHER loads the elements of an array whose indexes are in R8 to R11 into y. x must be the lower half of y.
// It overwrites X4. Separate loads are faster than VGATHERDPD on most CPUs.
#define GATHER(array, x, y) \
	VMOVQ       (array)(R8*8), x;       \
	VMOVHPD     (array)(R9*8), x, x;    \
	VMOVQ       (array)(R10*8), X4;     \
	VMOVHPD     (array)(R11*8), X4, X4; \
	VINSERTF128 $1, X4, y, y

// TWO_SUM is the core of accum.AddFinite. It sets t to total + v, and v to the rounding error of that sum. It
// overwrites b and scratch.
#define TWO_SUM(v, total, t, b, scratch) \
	VADDPD v, total, t;             \
	VSUBPD total, t, b;             \
	VSUBPD b, t, scratch;           \
	VSUBPD scratch, total, scratch; \
	VSUBPD b, v, v;                 \
	VADDPD v, scratch, v

// REDUCE combines the lanes of y with an operation, and stores the result. x must be the lower half of y. It
// overwrites X0.
#define REDUCE(op, x, y, to) \
	VEXTRACTF128 $1, y, X0; \
	op           X0, x, x;  \
	VUNPCKHPD    x, x, X0;  \
	op           X0, x, x;  \
	VMOVQ        x, to
