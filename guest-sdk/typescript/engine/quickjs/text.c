// Saves copies of strings.

// The strings of one character that have been made since the last full collection. Parsers read a text as `text[at]`.
static JSString *characters[256];

static JSValue character_of(JSContext *ctx, uint8_t code)
{
    if (!characters[code]) {
        JSValue made = js_new_string8_len(ctx, (const char *)&code, 1);
        if (JS_IsException(made))
            return made;
        characters[code] = JS_VALUE_GET_STRING(made);
    }
    return js_dup(JS_MKPTR(JS_TAG_STRING, characters[code]));
}

static void forget_characters(JSRuntime *rt)
{
    for (size_t code = 0; code < countof(characters); code++) {
        if (characters[code])
            js_free_string(rt, characters[code]);
        characters[code] = NULL;
    }
}

// The characters of a string that has one byte for each, in Latin-1; else null. They last as long as the value.
const uint8_t *stead_narrow_text(JSValueConst value, size_t *length)
{
    if (JS_VALUE_GET_TAG(value) != JS_TAG_STRING || JS_VALUE_GET_STRING(value)->is_wide_char)
        return NULL;
    *length = JS_VALUE_GET_STRING(value)->len;
    return str8(JS_VALUE_GET_STRING(value));
}
