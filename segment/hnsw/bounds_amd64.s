//go:build goexperiment.simd

#include "go_asm.h"
#include "textflag.h"

// Prefetch distance, in documents.
#define AHEAD 24

// func boundsAVX2(p *probe, sketches []uint64, docs []uint32, dst []float32)
TEXT ·boundsAVX2(SB), NOSPLIT, $0-80
	MOVQ   p+0(FP), AX
	MOVQ   sketches_base+8(FP), SI
	MOVQ   docs_base+32(FP), DI
	MOVQ   docs_len+40(FP), R8
	MOVQ   dst_base+56(FP), R9
	VMOVSS probe_best(AX), X4
	VMOVSS probe_cost(AX), X5
	VMOVSS probe_weight(AX), X6
	VMOVSS probe_offset(AX), X7
	MOVQ   probe_planes(AX), R10
	MOVQ   probe_planes+8(AX), R11
	LEAQ   8(R11*8), R11           // sketch size in bytes
	TESTQ  R8, R8
	JZ     done

document:
	CMPQ       R8, $AHEAD
	JLE        fetched
	MOVL       (4*AHEAD)(DI), AX
	IMULQ      R11, AX
	ADDQ       SI, AX
	PREFETCHT0 (AX)
	PREFETCHT0 -1(AX)(R11*1)

fetched:
	MOVL  (DI), BX
	IMULQ R11, BX
	ADDQ  SI, BX   // address of the document's sketch
	MOVQ  R10, R12 // address of the query's bit planes for the current word
	MOVQ  $8, R13  // byte offset of the word in the sketch
	XORL  DX, DX   // weighted Hamming distance

word:
	MOVQ    (BX)(R13*1), CX
	MOVQ    CX, AX
	XORQ    (R12), AX
	POPCNTQ AX, AX
	ADDL    AX, DX
	MOVQ    CX, AX
	XORQ    8(R12), AX
	POPCNTQ AX, AX
	LEAL    (DX)(AX*2), DX
	XORQ    16(R12), CX
	POPCNTQ CX, CX
	LEAL    (DX)(CX*4), DX
	ADDQ    $24, R12
	ADDQ    $8, R13
	CMPQ    R13, R11
	JLT     word

	VCVTSI2SSL DX, X4, X0
	VMULSS     X5, X0, X0
	VSUBSS     X0, X4, X0    // upper bound of the dot product
	VMULSS     4(BX), X0, X0
	VMULSS     (BX), X6, X1
	VADDSS     X7, X1, X1
	VSUBSS     X0, X1, X1
	VMOVSS     X1, (R9)
	ADDQ       $4, DI
	ADDQ       $4, R9
	DECQ       R8
	JNZ        document

done:
	RET
