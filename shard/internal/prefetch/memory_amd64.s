//go:build !purego

#include "textflag.h"

// func Memory(start unsafe.Pointer, size uintptr)
TEXT ·Memory(SB), NOSPLIT, $0-16
	MOVQ  start+0(FP), AX
	MOVQ  size+8(FP), BX
	TESTQ BX, BX
	JZ    done
	ADDQ  AX, BX   // the end
	ANDQ  $-64, AX // the start of the first cache line

line:
	PREFETCHT0 (AX)
	ADDQ       $64, AX
	CMPQ       AX, BX
	JB         line

done:
	RET
