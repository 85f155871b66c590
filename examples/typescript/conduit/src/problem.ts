import { Code, Rejection } from "@stead/sdk";
import { Problem } from "./gen/problem.js";

export const problem = (code: Code, subject: string, text: string) => new Rejection(code, `${subject} ${text}`).withDetail(Problem, { subject, text });

export const invalid = (subject: string, text = "is invalid") => problem(Code.InvalidArgument, subject, text);
export const notFound = (subject: string) => problem(Code.NotFound, subject, "not found");
export const forbidden = (subject: string) => problem(Code.PermissionDenied, subject, "forbidden");
