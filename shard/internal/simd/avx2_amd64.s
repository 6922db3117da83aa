//go:build !purego

#include "go_asm.h"
#include "textflag.h"

// A Y register has four 64-bit lanes, written (a, b, c, d) from the lowest. Xn is the lower half of Yn.
// The destination is the last operand, and the sources are in reverse order: VSUBPD b, a, c computes c = a - b.
// VPBLENDD $mask, b, a, c takes the 32-bit elements whose mask bit is set from b, and the others from a.
// VZEROUPPER precedes each return, because the SSE instructions of compiled Go are slow otherwise.

// SPLAT copies a general register to all lanes of y. x must be the lower half of y.
#define SPLAT(r, x, y) \
	VMOVQ        r, x; \
	VPBROADCASTQ x, y

// AVX2 cannot convert int64 to float64. TO_FLOAT puts each 32-bit half of an integer into the mantissa of a
// power of two, and subtracts those powers. Only the final addition rounds, so the result equals float64(x).
DATA lowBias<>(SB)/8, $0x4330000000000000 // 2^52
GLOBL lowBias<>(SB), RODATA|NOPTR, $8
DATA highBias<>(SB)/8, $0x4530000080000000 // 2^84 + 2^63; the second term makes the upper half unsigned
GLOBL highBias<>(SB), RODATA|NOPTR, $8
DATA bothBiases<>(SB)/8, $0x4530000080100000 // 2^84 + 2^63 + 2^52
GLOBL bothBiases<>(SB), RODATA|NOPTR, $8

#define LOAD_BIASES \
	VPBROADCASTQ lowBias<>(SB), Y10;  \
	VPBROADCASTQ highBias<>(SB), Y11; \
	VPBROADCASTQ bothBiases<>(SB), Y12

// TO_FLOAT converts Y0, and overwrites Y1. It requires LOAD_BIASES.
#define TO_FLOAT \
	VPBLENDD $0x55, Y0, Y10, Y1; \
	VPSRLQ   $32, Y0, Y0;        \
	VPXOR    Y11, Y0, Y0;        \
	VSUBPD   Y12, Y0, Y0;        \
	VADDPD   Y1, Y0, Y0

#define FLOAT_ONE $0x3ff0000000000000

// func unpackAVX2(dst []uint64, b []byte, width uint)
//
// Each load of 8 bytes provides a pair of values. It is copied to two lanes, which are shifted and masked.
TEXT ·unpackAVX2(SB), NOSPLIT, $0-56
	MOVQ dst_base+0(FP), DI
	MOVQ dst_len+8(FP), CX
	MOVQ b_base+24(FP), SI
	MOVQ b_len+32(FP), R11
	MOVQ width+48(FP), DX
	SUBQ $8, R11           // the last offset at which 8 bytes can be loaded

	SPLAT(DX, X8, Y8)
	VPCMPEQQ Y0, Y0, Y0    // all ones
	VPSLLVQ  Y8, Y0, Y7
	VPXOR    Y0, Y7, Y7    // Y7 = the mask of a value
	VPSRLQ   $61, Y0, Y9   // Y9 = 7
	VPSLLDQ  $8, Y8, Y4    // Y4 = (0, w, 0, w), the positions in the pairs

	// Eight values take exactly w bytes, so all groups of eight have the same offsets and shifts.
	LEAQ (DX)(DX*2), R10
	MOVQ DX, R8
	MOVQ DX, R9
	SHRQ $2, R8            // the byte offsets of the second,
	SHRQ $1, R9            // third
	SHRQ $2, R10           // and fourth pair

	VPADDQ     Y8, Y8, Y5
	VPERM2I128 $0x08, Y5, Y5, Y5 // (0, 0, 2w, 2w)
	VPSLLQ     $2, Y8, Y6
	VPADDQ     Y5, Y6, Y6        // (4w, 4w, 6w, 6w)
	VPAND      Y9, Y5, Y5
	VPAND      Y9, Y6, Y6
	VPADDQ     Y4, Y5, Y5        // Y5 = the shifts of values 0 to 3
	VPADDQ     Y4, Y6, Y6        // Y6 = the shifts of values 4 to 7

	XORQ BX, BX              // the index of the next value
	MOVQ SI, AX              // the address of its group
	LEAQ (SI)(R11*1), R12
	SUBQ R10, R12            // the last address of a group whose loads are all within b
	LEAQ -8(CX), R13         // the last index of a complete group

group:
	CMPQ BX, R13
	JGT  remainder
	CMPQ AX, R12
	JGT  remainder

	VPBROADCASTQ (AX), Y0
	VPBROADCASTQ (AX)(R8*1), Y1
	VPBROADCASTQ (AX)(R9*1), Y2
	VPBROADCASTQ (AX)(R10*1), Y3
	VPBLENDD     $0xf0, Y1, Y0, Y0
	VPBLENDD     $0xf0, Y3, Y2, Y2
	VPSRLVQ      Y5, Y0, Y0
	VPSRLVQ      Y6, Y2, Y2
	VPAND        Y7, Y0, Y0
	VPAND        Y7, Y2, Y2
	VMOVDQU      Y0, (DI)(BX*8)
	VMOVDQU      Y2, 32(DI)(BX*8)
	ADDQ         DX, AX
	ADDQ         $8, BX
	JMP          group

// PAIR loads the pair at a bit position, and shifts each value to the bottom of its lane in x. A load that would pass
// the end of b starts earlier instead, and is shifted further. It overwrites the position, AX and X2.
#define PAIR(bit, x) \
	MOVQ         bit, AX;       \
	SHRQ         $3, AX;        \
	CMPQ         AX, R11;       \
	CMOVQGT      R11, AX;       \
	VPBROADCASTQ (SI)(AX*1), x; \
	SHLQ         $3, AX;        \
	SUBQ         AX, bit;       \
	SPLAT(bit, X2, X2);         \
	VPADDQ       X4, X2, X2;    \
	VPSRLVQ      X2, x, x

remainder:
	// Decode four values at a time. The last four can overlap the previous ones.
	LEAQ -4(CX), R13

four:
	CMPQ    BX, CX
	JGE     done
	CMPQ    BX, R13
	CMOVQGT R13, BX
	MOVQ    BX, R8
	IMULQ   DX, R8
	LEAQ    (R8)(DX*2), R9
	PAIR(R8, X0)
	PAIR(R9, X1)
	VINSERTI128 $1, X1, Y0, Y0
	VPAND   Y7, Y0, Y0
	VMOVDQU Y0, (DI)(BX*8)
	ADDQ    $4, BX
	JMP     four

done:
	VZEROUPPER
	RET

// func rampAVX2(dst []int64, first, step int64)
TEXT ·rampAVX2(SB), NOSPLIT, $0-40
	MOVQ dst_base+0(FP), DI
	MOVQ dst_len+8(FP), CX
	MOVQ first+24(FP), AX
	MOVQ step+32(FP), DX
	SUBQ $4, CX              // the index of the last four elements

	SPLAT(DX, X1, Y1)
	VPSLLDQ    $8, Y1, Y2        // (0, s, 0, s)
	VPADDQ     Y1, Y1, Y3
	VPERM2I128 $0x08, Y3, Y3, Y3 // (0, 0, 2s, 2s)
	VPADDQ     Y3, Y2, Y2        // Y2 = (0, s, 2s, 3s)
	VPSLLQ     $2, Y1, Y1        // Y1 = 4s
	SPLAT(AX, X0, Y0)
	VPADDQ     Y2, Y0, Y0
	XORQ       BX, BX

loop:
	VMOVDQU Y0, (DI)(BX*8)
	VPADDQ  Y1, Y0, Y0
	ADDQ    $4, BX
	CMPQ    BX, CX
	JLT     loop

	// The last four elements can overlap the previous ones.
	IMULQ   CX, DX
	ADDQ    DX, AX
	SPLAT(AX, X0, Y0)
	VPADDQ  Y2, Y0, Y0
	VMOVDQU Y0, (DI)(CX*8)
	VZEROUPPER
	RET

// func addShiftedAVX2(dst []int64, xs []uint64, shift uint)
TEXT ·addShiftedAVX2(SB), NOSPLIT, $0-56
	MOVQ  dst_base+0(FP), DI
	MOVQ  dst_len+8(FP), CX
	MOVQ  xs_base+24(FP), SI
	MOVQ  shift+48(FP), AX
	VMOVQ AX, X1
	XORQ  BX, BX

loop:
	VMOVDQU (SI)(BX*8), Y0
	VPSLLQ  X1, Y0, Y0
	VPADDQ  (DI)(BX*8), Y0, Y0
	VMOVDQU Y0, (DI)(BX*8)
	ADDQ    $4, BX
	CMPQ    BX, CX
	JLT     loop

	VZEROUPPER
	RET

// func scaleAVX2(dst []float64, xs []int64, divisor float64)
TEXT ·scaleAVX2(SB), NOSPLIT, $0-56
	MOVQ dst_base+0(FP), DI
	MOVQ dst_len+8(FP), CX
	MOVQ xs_base+24(FP), SI
	MOVQ divisor+48(FP), R8
	MOVQ FLOAT_ONE, R9
	SPLAT(R8, X7, Y7)
	LOAD_BIASES
	LEAQ -4(CX), DX
	XORQ BX, BX

loop:
	CMPQ    BX, DX
	CMOVQGT DX, BX           // the last four elements can overlap the previous ones
	VMOVDQU (SI)(BX*8), Y0
	TO_FLOAT
	CMPQ    R8, R9
	JEQ     store            // dividing by 1 is slow and changes nothing
	VDIVPD  Y7, Y0, Y0

store:
	VMOVUPD Y0, (DI)(BX*8)
	ADDQ    $4, BX
	CMPQ    BX, CX
	JLT     loop
	VZEROUPPER
	RET

// DIFFERENCES converts the residuals in Y0 to differences, and overwrites Y1. With z = 0 or 1 for Deltas.Zigzag,
// it computes ((r>>z ^ -(r&z)) + Base) << Shift.
#define DIFFERENCES \
	VPAND   Y8, Y0, Y1; \
	VPSRLVQ Y8, Y0, Y0; \
	VPSUBQ  Y1, Y9, Y1; \
	VPXOR   Y1, Y0, Y0; \
	VPADDQ  Y5, Y0, Y0; \
	VPSLLVQ Y6, Y0, Y0

// func accumulateAVX2(dst []float64, residuals []uint64, d *Deltas, divisor float64)
TEXT ·accumulateAVX2(SB), NOSPLIT, $0-64
	MOVQ dst_base+0(FP), DI
	MOVQ dst_len+8(FP), CX
	MOVQ residuals_base+24(FP), SI
	MOVQ d+48(FP), DX
	MOVQ divisor+56(FP), R8
	MOVQ FLOAT_ONE, R9

	VPBROADCASTQ Deltas_First(DX), Y4 // Y4 = the previous integer
	VPBROADCASTQ Deltas_Base(DX), Y5
	MOVQ         Deltas_Shift(DX), AX
	ANDQ         $63, AX
	SPLAT(AX, X6, Y6)
	SPLAT(R8, X7, Y7)
	MOVBQZX      Deltas_Zigzag(DX), AX
	SPLAT(AX, X8, Y8)
	VPXOR        Y9, Y9, Y9
	LOAD_BIASES
	LEAQ         -4(CX), DX
	XORQ         BX, BX

	// dst[i] belongs to residuals[i-1], and dst[0] has a difference of 0.
	VPERMQ   $0x90, (SI), Y0          // (r0, r0, r1, r2)
	DIFFERENCES
	VPBLENDD $0x03, Y9, Y0, Y0

loop:
	// Compute the prefix sums of the differences (a, b, c, d).
	VPSLLDQ  $8, Y0, Y1
	VPADDQ   Y1, Y0, Y0               // (a, a+b, c, c+d)
	VPERMQ   $0x55, Y0, Y1
	VPBLENDD $0x0f, Y9, Y1, Y1        // (0, 0, a+b, a+b)
	VPADDQ   Y1, Y0, Y0
	VPERMQ   $0xff, Y0, Y2            // a+b+c+d in all lanes
	VPADDQ   Y4, Y0, Y0
	VPADDQ   Y2, Y4, Y4

	TO_FLOAT
	CMPQ   R8, R9
	JEQ    store                      // dividing by 1 is slow and changes nothing
	VDIVPD Y7, Y0, Y0

store:
	VMOVUPD Y0, (DI)(BX*8)
	ADDQ    $4, BX
	CMPQ    BX, DX
	JGT     single
	VMOVDQU -8(SI)(BX*8), Y0
	DIFFERENCES
	JMP     loop

single:
	// Up to three elements remain. They use only the lowest lane.
	CMPQ   BX, CX
	JGE    done
	VMOVQ  -8(SI)(BX*8), X0
	DIFFERENCES
	VPADDQ Y0, Y4, Y4
	VMOVQ  X4, AX
	VCVTSI2SDQ AX, X9, X0
	VDIVSD X7, X0, X0
	VMOVSD X0, (DI)(BX*8)
	INCQ   BX
	JMP    single

done:
	VZEROUPPER
	RET

// func maxAVX2(v []float64, flip uint64) float64
//
// VMAXPD m, x, m computes "if x > m { m = x }", so it ignores a NaN in x.
TEXT ·maxAVX2(SB), NOSPLIT, $0-40
	MOVQ v_base+0(FP), SI
	MOVQ v_len+8(FP), CX
	SUBQ $4, CX                  // the index of the last four values

	VPBROADCASTQ flip+24(FP), Y2
	VPBROADCASTQ (SI), Y0
	VXORPD       Y2, Y0, Y0      // Y0 = the maximum of each lane
	XORQ         BX, BX

loop:
	VXORPD (SI)(BX*8), Y2, Y1
	VMAXPD Y0, Y1, Y0
	ADDQ   $4, BX
	CMPQ   BX, CX
	JLT    loop

	// The last four values can overlap the previous ones.
	VXORPD (SI)(CX*8), Y2, Y1
	VMAXPD Y0, Y1, Y0

	// Combine the lanes.
	VEXTRACTF128 $1, Y0, X1
	VMAXPD       X0, X1, X0
	VUNPCKHPD    X0, X0, X1
	VMAXPD       X0, X1, X0
	VXORPD       X2, X0, X0
	VMOVSD       X0, ret+32(FP)
	VZEROUPPER
	RET
