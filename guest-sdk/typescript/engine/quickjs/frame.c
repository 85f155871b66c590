// Runs a function: its simple instructions, its calls and its return. frame.h has the reason.

static force_inline JSValue leave_frame(Frame *frame, JSValue *end, JSValue result)
{
    JSRuntime *rt = frame->ctx->rt;
    if (unlikely(frame->sf->var_ref_count != 0))
        close_var_refs(rt, frame->sf);
#pragma nounroll
    for (JSValue *value = frame->local_buf; value < end; value++)
        JS_FreeValueRT(rt, *value);
    rt->current_stack_frame = frame->sf->prev_frame;
    return result;
}

// Returns whether the call has thrown. `below` counts the function and its `this`, which lie below the arguments.
static force_inline bool run_call(Frame *frame, uint8_t *next, int count, int below)
{
    JSValue *arguments = frame->sp - count;
    JSValueConst receiver = below == 2 ? arguments[-2] : JS_UNDEFINED;
    frame->sf->cur_pc = frame->pc = next;
    JSValue result;
    if (JS_IsObject(arguments[-1]) && JS_VALUE_GET_OBJ(arguments[-1])->class_id == JS_CLASS_C_FUNCTION)
        result = js_call_c_function(frame->ctx, arguments[-1], receiver, count, arguments, 0);
    else
        result = JS_CallInternal(frame->ctx, arguments[-1], receiver, JS_UNDEFINED, count, arguments, 0);
    if (unlikely(JS_IsException(result)))
        return true;
    JSValue *first = arguments - below;
#pragma nounroll
    for (JSValue *value = first; value < frame->sp; value++)
        JS_FreeValue(frame->ctx, *value);
    *first = result;
    frame->sp = first + 1;
    return false;
}

static force_inline JSValue run_frame(Frame *frame, bool has_thrown)
{
    if (unlikely(has_thrown) && run_instruction(frame, true))
        return frame->result;
    for (;;) {
        frame->result = JS_UNDEFINED;
        run_simple_instructions(frame);
        if (JS_VALUE_HAS_REF_COUNT(frame->result)) {
            js_free_value_rt(frame->ctx->rt, frame->result);
            continue;
        }
        uint8_t *pc = frame->pc;
        int opcode = *pc;
        bool is_short = opcode >= OP_call0 && opcode <= OP_call3;
        bool is_tail = opcode == OP_tail_call || opcode == OP_tail_call_method;
        has_thrown = false;
        if (is_short || (opcode >= OP_call && opcode <= OP_tail_call_method)) {
            int below = opcode == OP_call_method || opcode == OP_tail_call_method ? 2 : 1;
            has_thrown = run_call(frame, pc + (is_short ? 1 : 3), is_short ? opcode - OP_call0 : get_u16(pc + 1), below);
            if (!has_thrown && !is_tail)
                continue;
        }
        if (!has_thrown && (is_tail || opcode == OP_return || opcode == OP_return_undef)) {
            bool has_value = opcode != OP_return_undef;
            return leave_frame(frame, frame->sp - has_value, has_value ? frame->sp[-1] : JS_UNDEFINED);
        }
        if (run_instruction(frame, has_thrown))
            return frame->result;
    }
}
