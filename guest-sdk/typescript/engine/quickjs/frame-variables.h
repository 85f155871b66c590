// The variables of the original interpreter, in `run_instruction`. Most instructions need few of them, so the rest are macros, which
// the second inclusion of this file ends.

#ifndef var_buf
JSContext *ctx = frame->ctx;
JSRuntime *rt = ctx->rt;
JSStackFrame *sf = frame->sf;
uint8_t *pc = frame->pc;
JSValue *sp = frame->sp, *pval, ret_val;
int opcode, i;
JSObject *p = JS_VALUE_GET_OBJ(sf->cur_func);
#define b (frame->b)
#define var_buf (frame->var_buf)
#define arg_buf (frame->arg_buf)
#define stack_buf (frame->stack_buf)
#define local_buf (frame->local_buf)
#define var_refs (frame->var_refs)
#define caller_ctx (frame->caller_ctx)
#define func_obj (frame->func_obj)
#define this_obj (frame->this_obj)
#define new_target (frame->new_target)
#define argc (frame->argc)
#define argv (frame->argv)
#else
#undef b
#undef var_buf
#undef arg_buf
#undef stack_buf
#undef local_buf
#undef var_refs
#undef caller_ctx
#undef func_obj
#undef this_obj
#undef new_target
#undef argc
#undef argv
#endif
