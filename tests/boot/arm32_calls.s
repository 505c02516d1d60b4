@ A 32-bit Arm program. It exits with 100 if set_tls fails, which every libc needs, and otherwise
@ with the error number of unshare(0).
    .global _start
_start:
    ldr r7, =0xf0005
    svc 0
    cmp r0, #0
    movne r0, #100
    bne exit
    ldr r7, =337
    svc 0
    rsb r0, r0, #0
exit:
    mov r7, #1
    svc 0
