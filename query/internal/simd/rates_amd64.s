//go:build !purego

#include "go_asm.h"
#include "textflag.h"
#include "avx2_amd64.h"

// Both functions compute four windows per iteration, and use these registers:
//
//	DI   the results        SI   Windows.T     R12  Windows.Lo
//	BX   the next window    DX   Windows.V     R13  Windows.Hi
//	X15  the index of the last sample, as four int32 values

// CONSTANT defines four copies of a float, so that it can be a memory operand.
#define CONSTANT(name, bits) \
	DATA  name+0(SB)/8, bits;  \
	DATA  name+8(SB)/8, bits;  \
	DATA  name+16(SB)/8, bits; \
	DATA  name+24(SB)/8, bits; \
	GLOBL name(SB), RODATA|NOPTR, $32

CONSTANT(stale<>, STALE)
CONSTANT(one<>, ONE)
CONSTANT(half<>, $0x3fe0000000000000)
CONSTANT(elevenTenths<>, $0x3ff199999999999a)
CONSTANT(thousand<>, $0x408f400000000000)
CONSTANT(bias<>, $0x4338000000000000) // 2^52 + 2^51

// TO_FLOAT converts integers whose magnitude is below 2^51. It adds them to the mantissa of a float in which the last
// bit has the value 1, and then subtracts that float.
#define TO_FLOAT(from, to) \
	VPADDQ bias<>(SB), from, to; \
	VSUBPD bias<>(SB), to, to

#define TO_SECONDS(milliseconds, to) \
	TO_FLOAT(milliseconds, to); \
	VDIVPD thousand<>(SB), to, to

// LOAD_WINDOWS sets up the registers from the Windows at CX.
#define LOAD_WINDOWS \
	MOVQ         Windows_T(CX), SI;       \
	MOVQ         Windows_V(CX), DX;       \
	MOVQ         Windows_Lo(CX), R12;     \
	MOVQ         Windows_Hi(CX), R13;     \
	MOVQ         (Windows_V+8)(CX), AX;   \
	DECQ         AX;                      \
	VMOVQ        AX, X15;                 \
	VPBROADCASTD X15, X15;                \
	XORQ         BX, BX

// SAMPLES loads the times and values at the four int32 indexes in x, and leaves those in R8 to R11. The indexes of an
// empty window can be out of range, so they are limited first. The comparison is unsigned, which also covers -1.
#define SAMPLES(x, xTimes, yTimes, xValues, yValues) \
	VPMINUD X15, x, X4;         \
	VMOVDQU X4, 0(SP);          \
	INDEXES(0, SP);             \
	GATHER(SI, xTimes, yTimes); \
	GATHER(DX, xValues, yValues)

// STORE_RESULTS stores Y3 for the windows whose last index minus the first is positive, and stale markers for the
// others. It expects these differences in x, and overwrites Y0.
#define STORE_RESULTS(x) \
	VPXOR     X0, X0, X0;              \
	VPCMPGTD  X0, x, X0;               \
	VPMOVSXDQ X0, Y0;                  \
	VMOVUPD   stale<>(SB), Y4;         \
	VBLENDVPD Y0, Y3, Y4, Y3;          \
	VMOVUPD   Y3, (DI)(BX*8)

// FACTOR is reach.from of package exec, with sampled in Y7 and toEnd in Y9. It overwrites Y4.
#define FACTOR(toStart, factor) \
	VADDPD    toStart, Y7, factor;           \
	VADDPD    Y9, factor, factor;            \
	VDIVPD    Y7, factor, factor;            \
	VXORPD    Y4, Y4, Y4;                    \
	VCMPPD    EQUAL, Y4, Y7, Y4;             \
	VBLENDVPD Y4, one<>(SB), factor, factor; \
	VDIVPD    SECONDS, factor, factor

// These are local variables of extrapolate.
#define DISTANCES 16(SP)
#define SECONDS 32(SP)
#define WIDTH 64(SP)
#define FOUR_STEPS 96(SP)

// func extrapolate(out []float64, w *Windows, counter bool, seconds float64)
//
// The factor by which the difference is extrapolated takes six divisions. It depends only on Y11 to Y13, which repeat
// if the scrapes are regular, so it is kept from one iteration to the next:
//
//	Y11  the number of intervals between the samples      Y7   Y12 in seconds (sampled)
//	Y12  the time from the first sample to the last       Y8   the seconds to add at the start (toStart)
//	Y13  the time from the last sample to the end         Y9   the seconds to add at the end (toEnd)
//	Y14  the ends of the windows                          Y10  the factor
TEXT ·extrapolate(SB), NOSPLIT, $128-48
	MOVQ out_base+0(FP), DI
	MOVQ w+24(FP), CX
	LOAD_WINDOWS

	VBROADCASTSD seconds+40(FP), Y0
	VMOVUPD      Y0, SECONDS
	VPBROADCASTQ Windows_Width(CX), Y0
	VMOVDQU      Y0, WIDTH

	VPBROADCASTQ Windows_Step(CX), Y0
	VPSLLQ       $2, Y0, Y1
	VMOVDQU      Y1, FOUR_STEPS
	VPSLLDQ      $8, Y0, Y1               // (0, s, 0, s)
	VPADDQ       Y0, Y0, Y0
	VPERM2I128   $0x08, Y0, Y0, Y0        // (0, 0, 2s, 2s)
	VPBROADCASTQ Windows_First(CX), Y14
	VPADDQ       Y0, Y14, Y14
	VPADDQ       Y1, Y14, Y14
	VPCMPEQQ     Y11, Y11, Y11            // -1, which matches no window that has samples

	// From here on, CX is Windows.Before, or nil if that is empty.
	MOVQ    (Windows_Before+8)(CX), AX
	TESTQ   AX, AX
	CMOVQNE Windows_Before(CX), AX
	MOVQ    AX, CX

loop:
	VMOVDQU  (R12)(BX*4), X0              // the indexes of the first samples
	VPCMPEQD X1, X1, X1
	VPADDD   (R13)(BX*4), X1, X1          // and of the last
	VPSUBD   X0, X1, X5
	VMOVDQU  X5, DISTANCES
	TESTQ    CX, CX
	JNE      weighted

	VPMOVSXDQ X5, Y5
	SAMPLES(X0, X0, Y0, X2, Y2)
	SAMPLES(X1, X1, Y1, X3, Y3)

loaded:
	// Y0 and Y2 are the time and the value of the first sample, Y1 and Y3 those of the last, and Y5 is the new Y11.
	VSUBPD Y2, Y3, Y3                     // Y3 = the difference
	VPSUBQ Y0, Y1, Y6                     // the new Y12
	VPSUBQ Y1, Y14, Y1                    // the new Y13
	VPXOR  Y5, Y11, Y0
	VPXOR  Y6, Y12, Y4
	VPOR   Y4, Y0, Y0
	VPXOR  Y1, Y13, Y4
	VPOR   Y4, Y0, Y0
	VPTEST Y0, Y0
	JEQ    measured

	// This is reach.measure of package exec.
	VMOVDQA   Y5, Y11
	VMOVDQA   Y6, Y12
	VMOVDQA   Y1, Y13
	VMOVDQU   WIDTH, Y0
	VPSUBQ    Y6, Y0, Y0
	VPSUBQ    Y1, Y0, Y0                  // the time from the start to the first sample
	TO_SECONDS(Y6, Y7)
	TO_SECONDS(Y0, Y8)
	TO_SECONDS(Y1, Y9)
	TO_FLOAT(Y5, Y0)
	VDIVPD    Y0, Y7, Y0                  // the average interval
	VMULPD    elevenTenths<>(SB), Y0, Y1  // a gap of this length
	VMULPD    half<>(SB), Y0, Y0          // is extrapolated only by half an interval
	VCMPPD    AT_LEAST, Y1, Y8, Y4
	VBLENDVPD Y4, Y0, Y8, Y8
	VCMPPD    AT_LEAST, Y1, Y9, Y4
	VBLENDVPD Y4, Y0, Y9, Y9
	FACTOR(Y8, Y10)

measured:
	VMOVAPD Y10, Y1
	CMPB    counter+32(FP), $0
	JEQ     multiply

	// A counter can have been zero within the extrapolated time only if 0 <= first value < 2*difference.
	VADDPD  Y3, Y3, Y0
	VCMPPD  LESS, Y0, Y2, Y0
	VXORPD  Y4, Y4, Y4
	VCMPPD  AT_LEAST, Y4, Y2, Y4
	VANDPD  Y4, Y0, Y0
	VTESTPD Y0, Y0
	JEQ     multiply

	VDIVPD    Y3, Y2, Y2
	VMULPD    Y2, Y7, Y2                  // the seconds since it was zero
	VCMPPD    LESS, Y8, Y2, Y4
	VANDPD    Y4, Y0, Y0
	FACTOR(Y2, Y2)
	VBLENDVPD Y0, Y2, Y10, Y1

multiply:
	VMULPD  Y1, Y3, Y3
	VMOVDQU DISTANCES, X5
	STORE_RESULTS(X5)
	VPADDQ  FOUR_STEPS, Y14, Y14
	ADDQ    $4, BX
	CMPQ    BX, out_len+8(FP)
	JLT     loop
	VZEROUPPER
	RET

weighted:
	// The number of intervals is Before[last+1] - Before[first] - 1.
	SAMPLES(X0, X0, Y0, X2, Y2)
	GATHER(CX, X6, Y6)
	SAMPLES(X1, X1, Y1, X3, Y3)
	LEAQ     8(CX), AX
	GATHER(AX, X5, Y5)
	VPSUBQ   Y6, Y5, Y5
	VPCMPEQQ Y6, Y6, Y6
	VPADDQ   Y6, Y5, Y5
	JMP      loaded

// func lastTwo(out []float64, w *Windows, rate bool)
TEXT ·lastTwo(SB), NOSPLIT, $16-33
	MOVQ     out_base+0(FP), DI
	MOVQ     w+24(FP), CX
	LOAD_WINDOWS
	VPCMPEQD X14, X14, X14                // -1

loop:
	VPADDD (R13)(BX*4), X14, X1           // the indexes of the last samples
	VPADDD X14, X1, X0                    // and of those before them
	VPSUBD (R12)(BX*4), X1, X5
	SAMPLES(X0, X0, Y0, X2, Y2)
	SAMPLES(X1, X1, Y1, X6, Y6)
	VSUBPD Y2, Y6, Y3
	CMPB   rate+32(FP), $0
	JEQ    store

	VCMPPD    LESS, Y2, Y6, Y4
	VBLENDVPD Y4, Y6, Y3, Y3              // after a counter reset, the increase is the last value
	VPSUBQ    Y0, Y1, Y1
	TO_SECONDS(Y1, Y1)
	VDIVPD    Y1, Y3, Y3

store:
	STORE_RESULTS(X5)
	ADDQ $4, BX
	CMPQ BX, out_len+8(FP)
	JLT  loop
	VZEROUPPER
	RET
