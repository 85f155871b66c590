// Carries one value from the code that asks for a job to that job: the context behind `AsyncLocalStorage`.
//
// A promise's reaction keeps the context of its `then` or `await`. Any other job keeps the one in which it was queued.
// hooks.patch adds the fields for that. Only `src/platform/node/async_hooks.ts` knows what a context holds.

// An object, or NULL. The engine has one runtime.
static JSObject *async_context;

static force_inline JSObject *keep_async_context(void)
{
    if (unlikely(async_context))
        js_dup(JS_MKPTR(JS_TAG_OBJECT, async_context));
    return async_context;
}

static force_inline void free_async_context(JSRuntime *rt, JSObject *context)
{
    if (unlikely(context))
        JS_FreeValueRT(rt, JS_MKPTR(JS_TAG_OBJECT, context));
}

static force_inline void mark_async_context(JSRuntime *rt, JSObject *context, JS_MarkFunc *mark)
{
    if (unlikely(context))
        JS_MarkValue(rt, JS_MKPTR(JS_TAG_OBJECT, context), mark);
}

// No reference is added or dropped.
static force_inline void swap_async_context(JSObject **other)
{
    JSObject *before = async_context;
    async_context = *other;
    *other = before;
}

// Makes an object the context, or none for any other value. Returns the previous one.
JSValue stead_enter_async_context(JSValueConst next)
{
    JSObject *context = JS_IsObject(next) ? JS_VALUE_GET_OBJ(js_dup(next)) : NULL;
    swap_async_context(&context);
    return context ? JS_MKPTR(JS_TAG_OBJECT, context) : JS_UNDEFINED;
}
