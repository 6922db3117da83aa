//go:build invariants

#include "textflag.h"

#define CLOCK_MONOTONIC 1

// shiftedClockGettime replaces the vDSO's clock_gettime, so it has the C calling convention:
// DI is the clock, and SI points to the resulting timespec.
TEXT shiftedClockGettime<>(SB), NOSPLIT|NOFRAME, $0
	MOVQ ·vdsoClockGettime(SB), AX
	CMPL DI, $CLOCK_MONOTONIC
	JLS  shifted
	JMP  AX

shifted:
	PUSHQ   SI
	PUSHQ   DI
	PUSHQ   DI                     // aligns the stack
	CALL    AX
	POPQ    DI
	POPQ    DI
	POPQ    SI
	MOVLQZX DI, DI
	MOVQ    ·clockOffsets(SB), CX
	MOVQ    (CX)(DI*8), CX
	ADDQ    CX, (SI)
	RET

// func installClockShim()
TEXT ·installClockShim(SB), NOSPLIT, $0-0
	MOVQ  runtime·vdsoClockgettimeSym(SB), AX
	MOVQ  AX, ·vdsoClockGettime(SB)
	TESTQ AX, AX
	JZ    done
	LEAQ  shiftedClockGettime<>(SB), AX
	MOVQ  AX, runtime·vdsoClockgettimeSym(SB)

done:
	RET
