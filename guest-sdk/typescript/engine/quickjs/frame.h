// Splits the interpreter of QuickJS into three functions, which share a `Frame`.
//
// As one function it has 100 kB of machine code, in which Cranelift keeps even `pc` and `sp` on the stack. So the common
// instructions run in a small loop that calls nothing (simple.c), calls and returns run in frame.c, and the original function takes
// the rest, one instruction at a time.

typedef struct Frame {
    uint8_t *pc;
    JSValue *sp;
    JSValue *var_buf, *arg_buf, *stack_buf, *local_buf;
    JSVarRef **var_refs;
    JSFunctionBytecode *b;
    JSStackFrame *sf;
    JSContext *ctx, *caller_ctx;
    JSValueConst func_obj, this_obj, new_target;
    int argc;
    JSValueConst *argv;
    // The value that the simple instructions leave to be freed, or that the function returns.
    JSValue result;
} Frame;

// Runs the next instruction, or looks for a `catch` if an exception is pending. Returns whether the function has ended.
static no_inline bool run_instruction(Frame *frame, bool has_thrown);

static force_inline JSValue run_frame(Frame *frame, bool has_thrown);
