// The cases of `lre_exec_backtrack` for the instructions of repeat.c and search.c.

#define PUSH_STATE(next, position)             \
    sp[0].ptr = (uint8_t *)(next);             \
    sp[1].ptr = (uint8_t *)(position);         \
    sp[2].bp.val = bp - s->stack_buf;          \
    sp[2].bp.type = RE_EXEC_STATE_SPLIT;       \
    bp = sp += 3

// Two states stand for all shorter matches. The lower one is the shortest, and the upper one gives back a character at a time.
case REOP_repeat: {
    const Repetition *repetition = (const Repetition *)pc;
    const uint8_t *shortest;
    cptr = repeat(s, repetition, cptr, &shortest);
    if (!cptr)
        goto no_match;
    pc += sizeof(*repetition) + repetition->atom_bytes;
    if (cptr == shortest)
        break;
    CHECK_STACK_SPACE(6);
    PUSH_STATE(pc, shortest);
    goto push_longest;
}
case REOP_give_back: {
    static const uint8_t give_back = REOP_give_back;
    PREV_CHAR(cptr, s->cbuf, cbuf_type);
    if (cptr <= sp[-2].ptr)
        goto no_match;
    pc = sp[-3].ptr;
push_longest:
    PUSH_STATE(&give_back, cptr);
    break;
}
// A split follows, which prefers the guarded alternatives.
case REOP_guard: {
    bool is_possible = may_begin(s, (const Beginnings *)pc, cptr);
    pc += sizeof(Beginnings);
    if (!is_possible)
        pc += 5 + get_u32(pc + 1);
    break;
}
