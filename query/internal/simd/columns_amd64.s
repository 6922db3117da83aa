//go:build !purego

#include "textflag.h"
#include "avx2_amd64.h"

// In this file, BX is the index of the next element, and CX is the last index at which an iteration can start.

// func skipPresent(v []float64) int
TEXT ·skipPresent(SB), NOSPLIT, $0-32
	MOVQ v_base+0(FP), SI
	MOVQ v_len+8(FP), CX
	SUBQ $8, CX
	SPLAT(STALE, X2, Y2)
	XORQ BX, BX

loop:
	CMPQ     BX, CX
	JGT      done
	VPCMPEQQ (SI)(BX*8), Y2, Y0
	VPCMPEQQ 32(SI)(BX*8), Y2, Y1
	VPOR     Y1, Y0, Y0
	VTESTPD  Y0, Y0
	JNE      done
	ADDQ     $8, BX
	JMP      loop

done:
	MOVQ BX, ret+24(FP)
	VZEROUPPER
	RET

// func skipRising(v []float64) int
TEXT ·skipRising(SB), NOSPLIT, $0-32
	MOVQ v_base+0(FP), SI
	MOVQ v_len+8(FP), CX
	SUBQ $9, CX                // eight pairs have nine values
	XORQ BX, BX

loop:
	CMPQ    BX, CX
	JGT     done
	VMOVUPD 8(SI)(BX*8), Y0
	VMOVUPD 40(SI)(BX*8), Y1
	VCMPPD  LESS, (SI)(BX*8), Y0, Y0
	VCMPPD  LESS, 32(SI)(BX*8), Y1, Y1
	VORPD   Y1, Y0, Y0
	VTESTPD Y0, Y0
	JNE     done
	ADDQ    $8, BX
	JMP     loop

done:
	MOVQ BX, ret+24(FP)
	VZEROUPPER
	RET

// func countChanges(v []float64) (changes, pairs int)
TEXT ·countChanges(SB), NOSPLIT, $0-40
	MOVQ v_base+0(FP), SI
	MOVQ v_len+8(FP), CX
	SUBQ $5, CX                // four pairs have five values
	XORQ BX, BX
	XORQ DX, DX

loop:
	VMOVUPD   (SI)(BX*8), Y0
	VMOVUPD   8(SI)(BX*8), Y1
	VCMPPD    NOT_EQUAL, Y1, Y0, Y2
	VCMPPD    EITHER_NAN, Y0, Y0, Y0
	VCMPPD    EITHER_NAN, Y1, Y1, Y1
	VANDPD    Y1, Y0, Y0       // both are NaN
	VANDNPD   Y2, Y0, Y2
	VMOVMSKPD Y2, AX           // one bit per lane
	POPCNTL   AX, AX
	ADDQ      AX, DX
	ADDQ      $4, BX
	CMPQ      BX, CX
	JLE       loop

	MOVQ DX, changes+24(FP)
	MOVQ BX, pairs+32(FP)
	VZEROUPPER
	RET

// func bitRange(v []float64) (lowest, largest float64, n int)
TEXT ·bitRange(SB), NOSPLIT, $0-48
	MOVQ     v_base+0(FP), SI
	MOVQ     v_len+8(FP), CX
	SUBQ     $4, CX
	VPCMPEQQ Y10, Y10, Y10     // -1
	VPSRLQ   $1, Y10, Y11      // all bits except the sign
	VPSRLQ   $12, Y10, Y12     // the bits of the mantissa
	VPXOR    Y13, Y13, Y13
	SPLAT(INFINITY, X14, Y14)
	VMOVAPD  Y14, Y8           // Y8 = lowest
	VXORPD   Y9, Y9, Y9        // Y9 = largest
	XORQ     BX, BX

loop:
	VANDPD    (SI)(BX*8), Y11, Y0
	VCMPPD    LESS, Y14, Y0, Y1
	VMOVMSKPD Y1, AX
	CMPL      AX, $15
	JNE       done             // a lane is not finite
	VMAXPD    Y0, Y9, Y9

	// x & (x-1) clears the lowest bit, and the difference between the two floats is its value.
	VPADDQ    Y10, Y0, Y1
	VPAND     Y0, Y1, Y1
	VPAND     Y12, Y0, Y2
	VPCMPEQQ  Y13, Y2, Y2
	VPANDN    Y1, Y2, Y1       // a power of two has only its implicit bit, so nothing remains
	VSUBPD    Y1, Y0, Y1
	VPCMPEQQ  Y13, Y0, Y2
	VBLENDVPD Y2, Y14, Y1, Y1  // zero has no bit
	VMINPD    Y1, Y8, Y8
	ADDQ      $4, BX
	CMPQ      BX, CX
	JLE       loop

done:
	REDUCE(VMINPD, X8, Y8, lowest+24(FP))
	REDUCE(VMAXPD, X9, Y9, largest+32(FP))
	MOVQ BX, n+40(FP)
	VZEROUPPER
	RET

// func addColumn(totals, compensations, vals []float64) int
TEXT ·addColumn(SB), NOSPLIT, $0-80
	MOVQ totals_base+0(FP), DI
	MOVQ compensations_base+24(FP), DX
	MOVQ vals_base+48(FP), SI
	MOVQ vals_len+56(FP), CX
	SUBQ $4, CX
	SPLAT(STALE, X14, Y14)
	XORQ BX, BX

loop:
	VMOVUPD (SI)(BX*8), Y0
	VMOVUPD (DI)(BX*8), Y1
	VMOVUPD (DX)(BX*8), Y2
	TWO_SUM(Y0, Y1, Y3, Y4, Y5)    // Y3 = the new totals
	VADDPD  Y0, Y2, Y5             // Y5 = the new compensations
	VSUBPD  Y5, Y5, Y9
	VCMPPD  EITHER_NAN, Y9, Y9, Y9 // the lanes that are not finite
	VTESTPD Y9, Y9
	JNE     special

store:
	VMOVUPD Y3, (DI)(BX*8)
	VMOVUPD Y5, (DX)(BX*8)
	ADDQ    $4, BX
	CMPQ    BX, CX
	JLE     loop

done:
	MOVQ BX, ret+72(FP)
	VZEROUPPER
	RET

special:
	// Stale markers are common. Infinities and other NaNs are left to the caller.
	VMOVUPD   (SI)(BX*8), Y0
	VPCMPEQQ  Y14, Y0, Y6          // there is no value
	VPCMPEQQ  Y14, Y1, Y7          // the sum is empty
	VPOR      Y6, Y7, Y8
	VANDNPD   Y9, Y8, Y9
	VTESTPD   Y9, Y9
	JNE       done
	VBLENDVPD Y7, Y0, Y3, Y3
	VBLENDVPD Y6, Y1, Y3, Y3
	VBLENDVPD Y8, Y2, Y5, Y5
	JMP       store

// func countColumn(counts, vals []float64) int
TEXT ·countColumn(SB), NOSPLIT, $0-56
	MOVQ counts_base+0(FP), DI
	MOVQ vals_base+24(FP), SI
	MOVQ vals_len+32(FP), CX
	SUBQ $4, CX
	SPLAT(STALE, X14, Y14)
	SPLAT(ONE, X13, Y13)
	XORQ BX, BX

loop:
	VMOVUPD   (DI)(BX*8), Y0
	VPCMPEQQ  Y14, Y0, Y1
	VANDNPD   Y0, Y1, Y1          // a missing count becomes 0
	VADDPD    Y13, Y1, Y1
	VPCMPEQQ  (SI)(BX*8), Y14, Y2
	VBLENDVPD Y2, Y0, Y1, Y1      // keep the count if there is no value
	VMOVUPD   Y1, (DI)(BX*8)
	ADDQ      $4, BX
	CMPQ      BX, CX
	JLE       loop

	MOVQ BX, ret+48(FP)
	VZEROUPPER
	RET

// func extremeColumn(into, vals []float64, flip uint64) int
TEXT ·extremeColumn(SB), NOSPLIT, $0-64
	MOVQ         into_base+0(FP), DI
	MOVQ         vals_base+24(FP), SI
	MOVQ         vals_len+32(FP), CX
	VPBROADCASTQ flip+48(FP), Y13
	SUBQ         $4, CX
	SPLAT(STALE, X14, Y14)
	XORQ         BX, BX

loop:
	VMOVUPD   (DI)(BX*8), Y0
	VMOVUPD   (SI)(BX*8), Y1
	VXORPD    Y13, Y0, Y2
	VXORPD    Y13, Y1, Y3
	VCMPPD    GREATER, Y2, Y3, Y3
	VCMPPD    EITHER_NAN, Y0, Y0, Y2
	VORPD     Y2, Y3, Y3          // the value replaces the current extreme,
	VPCMPEQQ  Y14, Y1, Y2
	VANDNPD   Y3, Y2, Y3          // unless it is a stale marker
	VBLENDVPD Y3, Y1, Y0, Y0
	VMOVUPD   Y0, (DI)(BX*8)
	ADDQ      $4, BX
	CMPQ      BX, CX
	JLE       loop

	MOVQ BX, ret+56(FP)
	VZEROUPPER
	RET
