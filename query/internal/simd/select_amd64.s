//go:build !purego

#include "go_asm.h"
#include "textflag.h"
#include "avx2_amd64.h"

// Both functions require at least four values. After the complete groups of four, they load the last four values, and
// replace those that they have already processed with NaN, which fails all comparisons.

// The 32 bytes at offset 8*r set all bits of the first 4-r lanes.
DATA processed<>+0(SB)/8, $-1
DATA processed<>+8(SB)/8, $-1
DATA processed<>+16(SB)/8, $-1
DATA processed<>+24(SB)/8, $-1
GLOBL processed<>(SB), RODATA|NOPTR, $64

// LOAD_REMAINDER loads the values from index BX on into Y0, given the array in SI and its length minus 4 in CX.
#define LOAD_REMAINDER \
	LEAQ    4(CX), AX;           \
	SUBQ    BX, AX;              \
	LEAQ    processed<>(SB), R8; \
	VMOVUPD (SI)(CX*8), Y0;      \
	VORPD   (R8)(AX*8), Y0, Y0

// COMPARE adds the values in Y0 to the state of compare. A lane of a mask is -1, so subtracting it counts.
#define COMPARE \
	VCMPPD    LESS, Y15, Y0, Y1;    \
	VCMPPD    GREATER, Y15, Y0, Y2; \
	VPSUBQ    Y1, Y8, Y8;           \
	VPSUBQ    Y2, Y9, Y9;           \
	VBLENDVPD Y1, Y0, Y12, Y1;      \
	VBLENDVPD Y2, Y0, Y13, Y2;      \
	VMAXPD    Y1, Y10, Y10;         \
	VMINPD    Y2, Y11, Y11

// func compare(c *comparison, v []float64, pivot float64)
//
// Y8 to Y11 have the fields of the comparison for each lane.
TEXT ·compare(SB), NOSPLIT, $0-40
	MOVQ         c+0(FP), DI
	MOVQ         v_base+8(FP), SI
	MOVQ         v_len+16(FP), CX
	VBROADCASTSD pivot+32(FP), Y15
	SPLAT($0xfff0000000000000, X12, Y12) // -Inf
	SPLAT(INFINITY, X13, Y13)
	VPXOR        Y8, Y8, Y8
	VPXOR        Y9, Y9, Y9
	VMOVAPD      Y12, Y10
	VMOVAPD      Y13, Y11
	SUBQ         $4, CX
	XORQ         BX, BX

loop:
	VMOVUPD (SI)(BX*8), Y0
	COMPARE
	ADDQ    $4, BX
	CMPQ    BX, CX
	JLE     loop

	LOAD_REMAINDER
	COMPARE

	REDUCE(VPADDQ, X8, Y8, comparison_less(DI))
	REDUCE(VPADDQ, X9, Y9, comparison_greater(DI))
	REDUCE(VMAXPD, X10, Y10, comparison_below(DI))
	REDUCE(VMINPD, X11, Y11, comparison_above(DI))
	VZEROUPPER
	RET

// For each set of lanes, packings has the indexes of their 32-bit halves, one per byte.
DATA packings<>+0(SB)/8, $0x0000000000000000 // 0000
DATA packings<>+8(SB)/8, $0x0000000000000100 // 0001
DATA packings<>+16(SB)/8, $0x0000000000000302 // 0010
DATA packings<>+24(SB)/8, $0x0000000003020100 // 0011
DATA packings<>+32(SB)/8, $0x0000000000000504 // 0100
DATA packings<>+40(SB)/8, $0x0000000005040100 // 0101
DATA packings<>+48(SB)/8, $0x0000000005040302 // 0110
DATA packings<>+56(SB)/8, $0x0000050403020100 // 0111
DATA packings<>+64(SB)/8, $0x0000000000000706 // 1000
DATA packings<>+72(SB)/8, $0x0000000007060100 // 1001
DATA packings<>+80(SB)/8, $0x0000000007060302 // 1010
DATA packings<>+88(SB)/8, $0x0000070603020100 // 1011
DATA packings<>+96(SB)/8, $0x0000000007060504 // 1100
DATA packings<>+104(SB)/8, $0x0000070605040100 // 1101
DATA packings<>+112(SB)/8, $0x0000070605040302 // 1110
DATA packings<>+120(SB)/8, $0x0706050403020100 // 1111
GLOBL packings<>(SB), RODATA|NOPTR, $128

// KEEP moves the lanes of Y0 that pass the comparison to the front, stores all four lanes at DI, and advances DI past
// those that have passed.
#define KEEP \
	VXORPD    Y14, Y0, Y1;       \
	VCMPPD    LESS, Y15, Y1, Y1; \
	VMOVMSKPD Y1, AX;            \
	VPMOVZXBD (DX)(AX*8), Y1;    \
	VPERMD    Y0, Y1, Y0;        \
	VMOVUPD   Y0, (DI);          \
	POPCNTL   AX, AX;            \
	LEAQ      (DI)(AX*8), DI

// func keepBelow(dst, v []float64, pivot float64, flip uint64)
//
// keepBelow copies the values below the pivot to dst, or those above it if flip is the sign bit. dst must be four
// elements longer than v. Both can start at the same address, because a store never passes the values already loaded.
TEXT ·keepBelow(SB), NOSPLIT, $0-64
	MOVQ         dst_base+0(FP), DI
	MOVQ         v_base+24(FP), SI
	MOVQ         v_len+32(FP), CX
	VBROADCASTSD pivot+48(FP), Y15
	VPBROADCASTQ flip+56(FP), Y14
	VXORPD       Y14, Y15, Y15
	LEAQ         packings<>(SB), DX
	SUBQ         $4, CX
	XORQ         BX, BX

loop:
	VMOVUPD (SI)(BX*8), Y0
	KEEP
	ADDQ    $4, BX
	CMPQ    BX, CX
	JLE     loop

	LOAD_REMAINDER
	KEEP
	VZEROUPPER
	RET
