//go:build !purego

#include "go_asm.h"
#include "textflag.h"
#include "avx2_amd64.h"

// A batch of 16 windows takes four registers. The macros process one of them, which is called a group.

// LOAD_BOUNDS loads 16 int32 values into Y4 to Y7.
#define LOAD_BOUNDS(array) \
	VPMOVSXDQ 0(array), Y4;  \
	VPMOVSXDQ 16(array), Y5; \
	VPMOVSXDQ 32(array), Y6; \
	VPMOVSXDQ 48(array), Y7

// ADD_MASKED adds the sample in Y8 to the sums of a group. op is VANDPD to add it only where its index in Y9 is below the
// bound, and VANDNPD for the opposite. The other lanes add 0, which changes nothing because a sum is never -0.
#define ADD_MASKED(op, bounds, sums) \
	VPCMPGTQ Y9, bounds, Y11; \
	op       Y8, Y11, Y11;    \
	VADDPD   Y11, sums, sums

#define ADD_MASKED_SAMPLE(op) \
	VBROADCASTSD (SI)(BX*8), Y8; \
	ADD_MASKED(op, Y4, Y0);      \
	ADD_MASKED(op, Y5, Y1);      \
	ADD_MASKED(op, Y6, Y2);      \
	ADD_MASKED(op, Y7, Y3);      \
	VPADDQ       Y10, Y9, Y9;    \
	INCQ         BX

// func plainSums(sums *[Batch]float64, v []float64, lo, hi *[Batch]int32, first, maxLo, minHi, end int)
TEXT ·plainSums(SB), NOSPLIT, $0-80
	MOVQ   v_base+8(FP), SI
	MOVQ   first+48(FP), BX
	VXORPD Y0, Y0, Y0
	VXORPD Y1, Y1, Y1
	VXORPD Y2, Y2, Y2
	VXORPD Y3, Y3, Y3
	SPLAT($1, X10, Y10)

	// Before maxLo, some windows have not started.
	MOVQ lo+32(FP), DX
	MOVQ maxLo+56(FP), CX
	LOAD_BOUNDS(DX)
	SPLAT(BX, X9, Y9)
	JMP  checkHead

head:
	ADD_MASKED_SAMPLE(VANDNPD)

checkHead:
	CMPQ BX, CX
	JLT  head

	// Up to minHi, each sample is in all windows.
	MOVQ minHi+64(FP), CX
	JMP  checkMiddle

middle:
	VBROADCASTSD (SI)(BX*8), Y8
	VADDPD       Y8, Y0, Y0
	VADDPD       Y8, Y1, Y1
	VADDPD       Y8, Y2, Y2
	VADDPD       Y8, Y3, Y3
	INCQ         BX

checkMiddle:
	CMPQ BX, CX
	JLT  middle

	// After that, some windows have ended.
	MOVQ hi+40(FP), DX
	MOVQ end+72(FP), CX
	LOAD_BOUNDS(DX)
	SPLAT(BX, X9, Y9)
	JMP  checkTail

tail:
	ADD_MASKED_SAMPLE(VANDPD)

checkTail:
	CMPQ BX, CX
	JLT  tail

	MOVQ    sums+0(FP), DI
	VMOVUPD Y0, 0(DI)
	VMOVUPD Y1, 32(DI)
	VMOVUPD Y2, 64(DI)
	VMOVUPD Y3, 96(DI)
	VZEROUPPER
	RET

// The following functions add the samples from..to-1 of each window, where from < to. They use these registers:
//
//	DI  the batchState    BX  the position in the windows    Y8 to Y11   the totals of a Sums
//	SI  &v[BX]            CX  to                             Y12 to Y15  its compensations

#define LOAD_SUMS(at) \
	VMOVUPD (at+Sums_Totals+0)(DI), Y8;          \
	VMOVUPD (at+Sums_Totals+32)(DI), Y9;         \
	VMOVUPD (at+Sums_Totals+64)(DI), Y10;        \
	VMOVUPD (at+Sums_Totals+96)(DI), Y11;        \
	VMOVUPD (at+Sums_Compensations+0)(DI), Y12;  \
	VMOVUPD (at+Sums_Compensations+32)(DI), Y13; \
	VMOVUPD (at+Sums_Compensations+64)(DI), Y14; \
	VMOVUPD (at+Sums_Compensations+96)(DI), Y15

#define STORE_SUMS(at) \
	VMOVUPD Y8, (at+Sums_Totals+0)(DI);          \
	VMOVUPD Y9, (at+Sums_Totals+32)(DI);         \
	VMOVUPD Y10, (at+Sums_Totals+64)(DI);        \
	VMOVUPD Y11, (at+Sums_Totals+96)(DI);        \
	VMOVUPD Y12, (at+Sums_Compensations+0)(DI);  \
	VMOVUPD Y13, (at+Sums_Compensations+32)(DI); \
	VMOVUPD Y14, (at+Sums_Compensations+64)(DI); \
	VMOVUPD Y15, (at+Sums_Compensations+96)(DI)

// LOAD_GROUP loads the current sample of each window of a group.
#define LOAD_GROUP(group, x, y) \
	INDEXES(batchState_starts+16*group, DI); \
	GATHER(SI, x, y)

// ADD_FINITE is accum.AddFinite for the values in Y0. It overwrites Y0 to Y3.
#define ADD_FINITE(total, compensation) \
	TWO_SUM(Y0, total, Y1, Y2, Y3); \
	VMOVAPD Y1, total;              \
	VADDPD  Y0, compensation, compensation

#define ADD_VALUE(group, total, compensation) \
	LOAD_GROUP(group, X0, Y0); \
	ADD_FINITE(total, compensation)

// func addValues(s *batchState, v []float64, from, to int)
TEXT ·addValues(SB), NOSPLIT, $0-48
	MOVQ s+0(FP), DI
	MOVQ v_base+8(FP), SI
	MOVQ from+32(FP), BX
	MOVQ to+40(FP), CX
	LEAQ (SI)(BX*8), SI
	LOAD_SUMS(batchState_sums)

loop:
	ADD_VALUE(0, Y8, Y12)
	ADD_VALUE(1, Y9, Y13)
	ADD_VALUE(2, Y10, Y14)
	ADD_VALUE(3, Y11, Y15)
	ADDQ $8, SI
	INCQ BX
	CMPQ BX, CX
	JLT  loop

	STORE_SUMS(batchState_sums)
	VZEROUPPER
	RET

// ADD_PRODUCT expects the weight in Y5.
#define ADD_PRODUCT(group, total, compensation) \
	LOAD_GROUP(group, X0, Y0); \
	VMULPD Y5, Y0, Y0;         \
	ADD_FINITE(total, compensation)

// func addProducts(s *batchState, v, weights []float64, from, to int)
TEXT ·addProducts(SB), NOSPLIT, $0-72
	MOVQ s+0(FP), DI
	MOVQ v_base+8(FP), SI
	MOVQ weights_base+32(FP), DX
	MOVQ from+56(FP), BX
	MOVQ to+64(FP), CX
	LEAQ (SI)(BX*8), SI
	LOAD_SUMS(batchState_sums)

loop:
	VBROADCASTSD (DX)(BX*8), Y5
	ADD_PRODUCT(0, Y8, Y12)
	ADD_PRODUCT(1, Y9, Y13)
	ADD_PRODUCT(2, Y10, Y14)
	ADD_PRODUCT(3, Y11, Y15)
	ADDQ $8, SI
	INCQ BX
	CMPQ BX, CX
	JLT  loop

	STORE_SUMS(batchState_sums)
	VZEROUPPER
	RET

// ADD_DEVIATION is one step of Welford's algorithm for the value v in Y5, with the number of samples n in Y7:
//
//	delta := v - mean
//	mean += delta / n
//	sum += delta * (v - mean)
//
// The means are in registers, because each step has to wait for them. The sums are in memory.
#define ADD_DEVIATION(group, mean, compensation) \
	LOAD_GROUP(group, X5, Y5);                                           \
	VADDPD  compensation, mean, Y6;                                      \
	VSUBPD  Y6, Y5, Y6;                                                  \
	VDIVPD  Y7, Y6, Y0;                                                  \
	ADD_FINITE(mean, compensation);                                      \
	VADDPD  compensation, mean, Y0;                                      \
	VSUBPD  Y0, Y5, Y0;                                                  \
	VMULPD  Y0, Y6, Y0;                                                  \
	VMOVUPD (batchState_sums+Sums_Totals+32*group)(DI), Y5;              \
	VMOVUPD (batchState_sums+Sums_Compensations+32*group)(DI), Y6;       \
	ADD_FINITE(Y5, Y6);                                                  \
	VMOVUPD Y5, (batchState_sums+Sums_Totals+32*group)(DI);              \
	VMOVUPD Y6, (batchState_sums+Sums_Compensations+32*group)(DI)

// func addDeviations(s *batchState, v []float64, from, to int)
TEXT ·addDeviations(SB), NOSPLIT, $0-48
	MOVQ s+0(FP), DI
	MOVQ v_base+8(FP), SI
	MOVQ from+32(FP), BX
	MOVQ to+40(FP), CX
	LEAQ (SI)(BX*8), SI
	LOAD_SUMS(batchState_means)

loop:
	INCQ         BX
	VCVTSI2SDQ   BX, X7, X7
	VBROADCASTSD X7, Y7
	ADD_DEVIATION(0, Y8, Y12)
	ADD_DEVIATION(1, Y9, Y13)
	ADD_DEVIATION(2, Y10, Y14)
	ADD_DEVIATION(3, Y11, Y15)
	ADDQ         $8, SI
	CMPQ         BX, CX
	JLT          loop

	STORE_SUMS(batchState_means)
	VZEROUPPER
	RET
